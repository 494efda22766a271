// One of three stores has a wrong value, by seed (seeds.h). An operator restarts members at any step and follows the logged
// remedies. Invariant: automation never reduces the number of right copies.
#include <doctest/doctest.h>

#include <array>
#include <set>

#include "base/bytes.h"
#include "datadir/data_dir.h"
#include "datadir/member_database.h"
#include "datadir/verdict.h"
#include "member/replication/raft_driver.h"
#include "mvcc/request.h"
#include "sim/harness/repair.h"
#include "sim/harness/seeds.h"
#include "sim/harness/three.h"
#include "storage/keyspace.h"

namespace sim {
namespace {

using namespace std::chrono_literals;

constexpr uint64_t kDisputeSeeds = 8;
constexpr std::string_view kDisputedKey = "key", kRightValue = "right", kWrongValue = "wrong";

class Dispute : public Three {
 public:
  explicit Dispute(uint64_t seed)
      : Three(seed), wrong(cluster.machine(0)), right(cluster.machine(1)), absent(cluster.machine(2)) {
    put(std::string(kDisputedKey), std::string(kRightValue));
    settle();
    cluster.world().run_for(1s);  // The store commits, so the absent member can be compared at that revision.
    absent.kill();
    settle();
    for (int i = 0; i < 3; ++i) put("filler", std::to_string(i));
  }

  // The absent member will need a snapshot. After a compaction, it cannot be compared either.
  void leave_absent_behind(bool compacts) {
    write_a_lot();
    etcdserverpb::CompactionRequest compaction;
    compaction.set_revision(cluster.leader()->node().components().store.current_revision() - 1);
    if (compacts) REQUIRE(propose(wire::Op::kCompaction, compaction).empty());
    cluster.world().run_for(1s);
  }

  // The value keeps its size, so only HashKV shows the change.
  void alter_wrong_store() {
    wrong.kill();
    const auto engine = storage::LevelDbEngine::open(wrong.disk(), wrong.config().member_dir() + "/store",
                                                     datadir::store_options(wrong.config()));
    REQUIRE(engine.ok());
    storage::WriteBatch batch;
    const std::unique_ptr<storage::EngineIterator> row = (*engine)->iterate();
    const std::string end = storage::bucket_end(storage::Bucket::kKey);
    for (row->seek(storage::row_key(storage::Bucket::kKey, "")); row->valid() && row->key() < end; row->next()) {
      wire::KeyValue pair;
      if (!wire::parse(row->value(), pair) || pair.key != kDisputedKey) continue;
      pair.value = kWrongValue;
      batch.put(row->key(), wire::encode(pair));
    }
    REQUIRE((*engine)->write(batch, /*sync=*/true).ok());
    right_copies_ = {&right, &absent};
  }

  void damage(Machine& machine) {
    if (machine.up()) machine.kill();
    lose_current_file(machine.disk(), machine.config().member_dir());
    // A repair would bring the same data back from there.
    REQUIRE(datadir::MemberDatabase(machine.disk(), machine.config().member_dir()).remove().ok());
    right_copies_.erase(&machine);
  }

  void start(Machine& machine) {
    if (!machine.up() && repair_if_damaged(cluster, machine).ok()) cluster.start(machine);
  }

  // Members repair themselves, those in `supervised` are started, and the wrong one tries to lead. False: `condition` stayed
  // so.
  bool run_until(base::Duration limit, const std::vector<Machine*>& supervised, const std::function<bool()>& condition) {
    World& world = cluster.world();
    for (const base::Instant end = world.now() + limit; world.now() < end; world.run_for(100ms)) {
      for (const auto& machine : cluster.machines()) check(*machine);
      if (condition()) return true;
      for (Machine* machine : supervised) {
        if (machine->up() && machine->node().components().divergence.has_diverged() && world.rng().one_in(50)) machine->kill();
        if (!machine->up() && world.rng().one_in(3)) start(*machine);
      }
      let_wrong_lead();
    }
    return false;
  }
  void run_for(base::Duration span, const std::vector<Machine*>& supervised) {
    (void)run_until(span, supervised, [] { return false; });
  }

  void let_wrong_lead() {
    Machine* const leader = cluster.leader();
    if (leader == nullptr || leader == &wrong || !wrong.serves() || !wrong.node().components().health.serving()) return;
    cluster.at_once(*leader, [id = wrong.id()](member::Node& node) { node.components().driver.transfer_leader(id); });
  }

  static bool has_doubts(Machine& machine) {
    return machine.up() && !machine.node().components().divergence.state().text().empty();
  }
  bool is_resolved() {
    return right_copies_.size() == 3 && std::ranges::all_of(cluster.machines(), [](const auto& machine) {
             return machine->serves() && !has_doubts(*machine);
           });
  }

  // "Stop the wrong members, and restart the right ones without the file". Then the wrong stores are replaced.
  void follow_remedy() {
    for (const auto& machine : cluster.machines()) {
      if (machine->up()) machine->kill();
      if (!right_copies_.contains(machine.get())) damage(*machine);
      REQUIRE(datadir::remove_verdict(machine->disk(), machine->config().member_dir() + "/store/DIFFERS").ok());
    }
    cluster.start(right);
  }

  Machine &wrong, &right, &absent;
  std::string failure;

 private:
  void put(const std::string& key, const std::string& value) {
    etcdserverpb::PutRequest request;
    request.set_key(key);
    request.set_value(value);
    REQUIRE(propose(wire::Op::kPut, request).empty());
  }

  void check(Machine& machine) {
    if (!machine.up() || machine.node().requests().installing() || machine.node().requests().is_mid_entry()) return;
    wire::RangeRequest request;
    request.key = kDisputedKey;
    const auto reply = mvcc::execute_read(machine.node().components().store, wire::Op::kRange, wire::encode(request));
    if (!reply.ok()) return;
    const bool is_right = reply->fields.find(kRightValue) != std::string::npos;
    if (!is_right && reply->fields.find(kWrongValue) == std::string::npos) return;  // It has not applied the put again yet.
    const std::string name = "member " + std::to_string(machine.number());
    if (failure.empty() && !is_right && right_copies_.contains(&machine)) failure = name + " has lost its right copy";
    if (failure.empty() && is_right && machine.node().components().divergence.has_diverged())
      failure = name + " was outvoted wrongly";
    if (is_right) right_copies_.insert(&machine);
  }

  std::set<Machine*> right_copies_;
};

// The wrong member knows of the dispute before the third starts. Then it restarts while its opponent is down.
void restart_in_dispute(Dispute& group) {
  REQUIRE(group.run_until(20s, {&group.wrong}, [&] { return Dispute::has_doubts(group.wrong); }));
  group.right.cut_power();
  group.wrong.cut_power();
  group.run_for(10s, {&group.wrong, &group.absent});
}

// The third starts as soon as the wrong member leads.
void start_third_at_once(Dispute& group) {
  REQUIRE(group.run_until(20s, {&group.wrong}, [&] { return group.cluster.leader() == &group.wrong; }));
  group.start(group.absent);
}

// The third repairs itself from the wrong member, while the right one is down.
void repair_from_wrong_member(Dispute& group) {
  group.right.kill();
  group.damage(group.absent);
  group.run_for(10s, {&group.wrong, &group.absent});
  group.absent.cut_power();
}

}  // namespace

TEST_CASE("dispute: a lagging member decides it") {
  Dispute group(1);
  group.leave_absent_behind(/*compacts=*/false);
  group.alter_wrong_store();
  REQUIRE(group.run_until(20s, {&group.wrong},
                          [&] { return Dispute::has_doubts(group.wrong) && Dispute::has_doubts(group.right); }));
  CHECK(group.run_until(60s, {&group.wrong, &group.right, &group.absent}, [&] { return group.is_resolved(); }));
  CHECK(group.failure == "");
}

TEST_CASE("cluster: every dispute ends with three right copies, and none is lost on the way") {
  for (const uint64_t seed : chosen_seeds(kDisputeSeeds)) {
    Dispute group(seed);
    World& world = group.cluster.world();
    group.leave_absent_behind(/*compacts=*/seed % 2 == 0);
    group.alter_wrong_store();
    constexpr std::array kBeginnings{restart_in_dispute, start_third_at_once, repair_from_wrong_member};
    kBeginnings[seed / 2 % kBeginnings.size()](group);
    const std::vector<Machine*> all{&group.wrong, &group.right, &group.absent};
    group.run_for(6s, all);
    for (int restarts = 0; restarts < 3; ++restarts) {
      all[world.rng().below(all.size())]->cut_power();
      group.run_for(world.random(2s), all);
    }
    const auto is_resolved = [&group] { return group.is_resolved(); };
    if (!group.run_until(15s, all, is_resolved) && group.failure.empty()) {
      group.follow_remedy();
      if (!group.run_until(30s, all, is_resolved) && group.failure.empty())
        group.failure = "the remedy did not end the dispute";
    }
    CHECK_MESSAGE(group.failure.empty(), "seed ", seed, ": ", group.failure);
  }
}

}  // namespace sim
