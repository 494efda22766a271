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
  const base::Term term = group.cluster.leader()->node().term();
  bool is_stalled = false;
  SUBCASE("one follower gets the entries") { (void)group.block_entries(1); }
  SUBCASE("one follower is down") {
    group.follower().kill();
    (void)group.block_entries(2);
    is_stalled = true;
  }
  group.cluster.world().run_for(20s);
  REQUIRE(group.cluster.leader() != nullptr);
  CHECK(group.cluster.leader()->node().term() == term);
  CHECK(group.cluster.leader()->node().components().driver.cannot_commit() == is_stalled);
}
