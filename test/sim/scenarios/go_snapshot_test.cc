// A snapshot whose message names an earlier entry than its database holds, as a Go leader sends it after a restart, and the
// outdated rows of such a database.
#include "base/bytes.h"
#include "cluster/conf_state_json.h"
#include "member/maintenance/database_export.h"
#include "member/maintenance/maintainer.h"
#include "member/node.h"
#include "member/replication/raft_driver.h"
#include "raft/membership.h"
#include "sim/harness/three.h"
#include "storage/keyspace.h"

namespace sim {
namespace go_snapshot_test {
namespace {

// A follower is down while the others write. Its snapshot will name the entry before the put of `once`.
struct LateFollower : Three {
  explicit LateFollower(size_t members = 3) : Three(7, members), late(follower()) {
    late.kill();
    write_a_lot();
    cluster.go_behaviour().name_in_snapshots(cluster.leader()->node().requests().applied_index());
    put("once");
  }

  void put(const std::string& key) {
    etcdserverpb::PutRequest request;
    request.set_key(key);
    REQUIRE(propose(wire::Op::kPut, request).empty());
  }
  void change_members(const raft::ConfChange& change) {
    at(*cluster.leader(),
       [change](member::Node& node) { node.components().driver.propose_or_hold(change, [] { return true; }); });
    cluster.world().run_for(std::chrono::seconds(1));
  }
  // Returns at the first moment at which the follower has the snapshot. No append reaches it until heal_and_compare().
  void install() {
    cluster.network().set_loss([this](const raft::Message& message) {
      return message.to == late.id() && message.type == raft::MessageType::kApp && late.up() && late.received_snapshot();
    });
    cluster.start(late);
    const base::Index before = log_start();
    REQUIRE(cluster.world().run_while_not(kReadyWithin, [&] { return log_start() > before; }));
  }
  base::Index log_start() { return late.node().components().driver.log().first_index(); }
  void heal_and_compare() {
    cluster.network().set_loss(nullptr);
    put("afterwards");
    settle();
    CHECK(revision_of(late) == revision_of(*cluster.leader()));
    CHECK(late.node().components().driver.conf_state() == cluster.leader()->node().components().driver.conf_state());
    CHECK(cluster.failure() == "");
  }
  static int64_t revision_of(Machine& machine) { return machine.node().components().store.current_revision(); }

  Machine& late;
};

TEST_CASE("go snapshot: the entries that its database holds are not applied again") {
  LateFollower three;
  three.install();
  three.heal_and_compare();
  CHECK(LateFollower::revision_of(three.late) == 3);
}

TEST_CASE("go snapshot: the follower starts after a power cut at any moment before the next entry arrives") {
  for (const int early_ms : {0, 2, 5, 10, 20, 40}) {
    CAPTURE(early_ms);
    LateFollower three;
    three.cluster.start(three.late);
    REQUIRE(three.cluster.world().run_while_not(kReadyWithin, [&] { return three.late.received_snapshot(); }));
    three.cluster.network().set_loss([&](const raft::Message& message) { return message.to == three.late.id(); });
    three.cluster.world().run_for(std::chrono::milliseconds(early_ms));
    three.late.cut_power();
    three.cluster.start(three.late);
    REQUIRE(three.late.up());
    three.heal_and_compare();
  }
}

TEST_CASE("go snapshot: a membership change that only the database holds counts, also after a restart") {
  LateFollower five(5);
  Machine& removed = *five.cluster.machines()[five.cluster.leader()->number() == 4 ? 3 : 4];
  five.change_members({1, raft::ConfChangeType::kRemoveNode, removed.id(), ""});
  five.install();
  CHECK_FALSE(raft::is_member(five.late.node().components().driver.conf_state(), removed.id()));
  five.late.kill();
  five.cluster.start(five.late);
  CHECK_FALSE(raft::is_member(five.late.node().components().driver.conf_state(), removed.id()));
  five.heal_and_compare();
}

TEST_CASE("go snapshot: a copy that the follower makes at once names the entry that it holds") {
  LateFollower three;
  const base::Index held = three.cluster.leader()->node().requests().applied_index();
  three.install();
  // Backups and snapshots take their position from the first, and their rows from the second.
  CHECK(three.late.node().requests().applied_index() == held);
  CHECK(three.late.node().components().commits.index() == held);
  CHECK(three.log_start() == held + 1);
}

TEST_CASE("go snapshot: a second one with the same database changes nothing") {
  LateFollower three;
  raft::Message message;
  three.cluster.network().snapshot_hooks().started = [&message](base::NodeId, const raft::Message& sent) { message = sent; };
  const auto database = three.cluster.leader()->node().components().maintainer.open_export().value();
  database->skip_digest();
  while (database->more()) database->step();
  three.install();
  const base::Index start = three.log_start();
  for (const char* follower_is : {"at the database's entry", "past it"}) {
    CAPTURE(follower_is);
    std::optional<bool> is_taken;
    three.late.take_snapshot(message, database->buffer(), [&is_taken](bool taken) { is_taken = taken; });
    three.cluster.world().run_for(std::chrono::seconds(1));
    CHECK(is_taken == true);
    CHECK(three.log_start() == start);
    three.heal_and_compare();
  }
  CHECK(LateFollower::revision_of(three.late) == 4);
}

TEST_CASE("go snapshot: the log corrects a term and a configuration that Go etcd has left behind its rows") {
  Three three;
  Machine& member = three.follower();
  const base::Term earlier_term = member.node().requests().term();
  three.at(*three.cluster.leader(), [&](member::Node& node) { node.components().driver.transfer_leader(member.id()); });
  three.cluster.world().run_for(std::chrono::seconds(6));  // The store commits the new leader's empty entry.
  const raft::ConfState members = member.node().components().driver.conf_state();
  member.kill();

  raft::ConfState before_promotion = members;
  before_promotion.learners = {before_promotion.voters.back()};
  before_promotion.voters.pop_back();
  std::string term;
  base::append_be64(term, earlier_term.value());
  storage::WriteBatch rows;
  rows.put(storage::row_key(storage::Bucket::kMeta, "confState"), cluster::conf_state_json(before_promotion));
  rows.put(storage::row_key(storage::Bucket::kMeta, "term"), term);
  REQUIRE(storage::LevelDbEngine::open(member.disk(), "/data/member/store").value()->write(rows, /*sync=*/true).ok());

  three.cluster.start(member);
  REQUIRE(member.up());
  CHECK(member.node().components().driver.conf_state() == members);
  CHECK(member.node().components().driver.applied_term() == earlier_term + 1);
}

}  // namespace
}  // namespace go_snapshot_test
}  // namespace sim
