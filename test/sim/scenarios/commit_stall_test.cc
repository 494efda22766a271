// A leader whose heartbeats arrive, and whose entries do not.
#include <doctest/doctest.h>

#include <chrono>
#include <cstddef>
#include <cstdint>

#include "member/replication/raft_driver.h"
#include "sim/harness/three.h"

namespace {

using namespace std::chrono_literals;

struct NarrowPath : sim::Three {
  using Three::Three;
  // Returns the leader, which has an entry that cannot reach `blocked` of its followers.
  sim::Machine& block_entries(size_t blocked) {
    sim::Machine& leader = *cluster.leader();
    const base::NodeId spared = blocked == 2 ? base::kNoNode : follower().id();
    cluster.network().set_loss([from = leader.id(), spared](const raft::Message& message) {
      return message.from == from && message.to != spared && !message.entries.empty();
    });
    ask(leader, wire::Op::kPut, put(), [](const sim::Answer&) {});
    return leader;
  }
  static etcdserverpb::PutRequest put() {
    etcdserverpb::PutRequest request;
    request.set_key("k");
    return request;
  }
};

}  // namespace

TEST_CASE("commit stall: the leader reports it, and leaves the leadership to the others") {
  for (uint64_t seed = 1; seed <= 5; ++seed) {
    CAPTURE(seed);
    NarrowPath group(seed);
    sim::Machine& old = group.block_entries(2);
    REQUIRE(group.cluster.world().run_while_not(10s, [&] { return old.node().components().driver.cannot_commit(); }));
    const auto has_successor = [&] { return group.cluster.leader() != nullptr && group.cluster.leader() != &old; };
    REQUIRE(group.cluster.world().run_while_not(20s, has_successor));
    CHECK(group.propose(wire::Op::kPut, NarrowPath::put()).empty());
    CHECK_FALSE(old.node().components().driver.cannot_commit());
  }
}

TEST_CASE("commit stall: the leader stays if one follower is enough, or if the others are no quorum") {
  NarrowPath group;
  const base::Term term = group.cluster.leader()->node().requests().term();
  bool is_stalled = false;
  SUBCASE("one follower gets the entries") { (void)group.block_entries(1); }
  SUBCASE("one follower is down") {
    group.follower().kill();
    (void)group.block_entries(2);
    is_stalled = true;
  }
  group.cluster.world().run_for(20s);
  REQUIRE(group.cluster.leader() != nullptr);
  CHECK(group.cluster.leader()->node().requests().term() == term);
  CHECK(group.cluster.leader()->node().components().driver.cannot_commit() == is_stalled);
}

TEST_CASE("commit stall: reads go on if a writer dies while the other follower is behind") {
  NarrowPath group;
  sim::Machine &leader = *group.cluster.leader(), &writer = group.follower();
  SUBCASE("it waits for a snapshot") {
    sim::Machine& behind = *group.others(leader).back();
    behind.kill();
    group.write_a_lot();
    group.cluster.network().set_snapshot_delay_max(100h);
    group.cluster.start(behind);
  }
  SUBCASE("its entries are lost") { (void)group.block_entries(1); }
  group.cluster.world().run_for(2s);
  group.cluster.network().set_fixed_delay(20ms);
  const auto last_index = [&leader] { return leader.node().components().driver.log().last_index(); };
  const base::Index before = last_index();
  group.ask(writer, wire::Op::kPut, NarrowPath::put(), [](const sim::Answer&) {});
  REQUIRE(group.cluster.world().run_while_not(1s, [&] { return last_index() > before; }));
  writer.cut_power();
  group.cluster.check_reads();
  group.cluster.world().run_for(6s);
  REQUIRE(group.cluster.leader() == &leader);
  CHECK(leader.node().requests().committed_index() == before);
  CHECK(group.cluster.failure() == "");
}
