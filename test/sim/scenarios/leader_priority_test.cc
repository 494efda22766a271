// --leader-priority, the choice of a successor, and /health/can-stop, in virtual time.
#include "member/operations/leader_placement.h"

#include <doctest/doctest.h>

#include <array>

#include "member/errors.h"
#include "member/operations/quorum_check.h"
#include "member/replication/raft_driver.h"
#include "sim/harness/three.h"

namespace sim {
namespace {

using namespace std::chrono_literals;
using member::LeaderPlacement;

// Three members with the given priorities. It records each transfer of the leadership.
struct PriorityGroup : Three {
  explicit PriorityGroup(std::array<uint32_t, 3> priorities, uint64_t seed = 7) : Three(seed) {
    for (size_t i = 0; i < priorities.size(); ++i) {
      (*this)[i].kill();
      (*this)[i].next_config().leader_priority = priorities[i];
    }
    cluster.start_all();
    settle();
    cluster.set_on_sent([this](base::NodeId, const raft::Message& message) {
      if (message.type == raft::MessageType::kTimeoutNow) transfers.push_back(message.to);
    });
  }

  Machine& operator[](size_t number) { return cluster.machine(number); }
  bool leads_within(size_t number, base::Duration limit) {
    return cluster.world().run_while_not(limit, [&] { return cluster.leader() == &(*this)[number]; });
  }
  // As `etcdctl move-leader` does.
  void move_to(size_t number) {
    cluster.at_once(*cluster.leader(),
                    [id = (*this)[number].id()](member::Node& node) { node.components().driver.transfer_leader(id); });
    REQUIRE(leads_within(number, 1s));
    transfers.clear();
  }
  void begin_shutdown(size_t number) {
    cluster.at_once((*this)[number],
                    [](member::Node& node) { node.components().reconfiguration.hand_over([](const base::Status&) {}); });
  }
  void run_for(base::Duration span) { cluster.world().run_for(span); }
  void write() {
    etcdserverpb::PutRequest put;
    put.set_key("key");
    REQUIRE(propose(wire::Op::kPut, put).empty());
  }
  void fail_store(size_t number) {
    at((*this)[number], [](member::Node& node) { node.components().health.fail(member::errors::diverged()); });
  }

  std::vector<base::NodeId> transfers;  // their targets
};

TEST_CASE("leader priority: the highest priority leads, whichever member was elected") {
  for (uint64_t seed = 1; seed <= 3; ++seed) {
    CAPTURE(seed);
    PriorityGroup group({1, 9, 5}, seed);
    REQUIRE(group.leads_within(1, 10s));
    group.transfers.clear();
    group.run_for(20s);
    CHECK(group.transfers.empty());
    group[1].kill();
    CHECK(group.leads_within(2, 15s));
    group.cluster.start(group[1]);
    CHECK_FALSE(group.leads_within(1, LeaderPlacement::kPauseMin));
    CHECK(group.leads_within(1, 30s));
    CHECK(group.cluster.failure() == "");
  }
}

TEST_CASE("leader priority: move-leader sticks among equal priorities") {
  for (const auto& priorities : {std::array<uint32_t, 3>{1, 1, 1}, {0, 0, 0}, {5, 5, 0}, {1, 1, 0}}) {
    CAPTURE(priorities[0]);
    PriorityGroup group(priorities);
    group.run_for(1s);
    for (const size_t number : {0, 1}) {
      group.move_to(number);
      group.run_for(2 * LeaderPlacement::kPauseMin);
      CHECK(group.transfers.empty());
    }
  }
}

TEST_CASE("leader priority: a cluster without the flag sends no checks") {
  PriorityGroup group({1, 1, 1});
  int reports = 0;
  group.cluster.set_on_answer(
      [&reports](peer::Answer& answer) { reports += answer.find("content-type") == "application/protobuf"; });
  group.run_for(5s);
  CHECK(reports == 0);
  group[0].kill();
  group[0].next_config().leader_priority = 2;
  group.cluster.start(group[0]);
  group.run_for(5s);
  CHECK(reports > 0);
}

TEST_CASE("leader priority: 0 hands the leadership on at once, but leads if no other member can") {
  PriorityGroup group({0, 1, 3});
  REQUIRE(group.leads_within(2, 10s));
  for (int round = 0; round < 3; ++round) {
    group.move_to(0);
    CHECK(group.leads_within(2, 500ms));
    group.run_for(2s);
  }
  group.fail_store(1);
  group.run_for(2s);
  group[2].kill();
  group.run_for(15s);
  CHECK(group.cluster.leader() == &group[0]);
  group.transfers.clear();
  group.run_for(15s);
  CHECK(group.transfers.empty());
  group.write();
}

TEST_CASE("leader priority: an unfit member does not get the leadership") {
  PriorityGroup group({2, 9, 1});
  REQUIRE(group.leads_within(1, 10s));
  group.move_to(0);
  SUBCASE("damaged or diverged") { group.fail_store(1); }
  SUBCASE("stopping") {
    group.run_for(100ms);
    group.begin_shutdown(1);
  }
  SUBCASE("stalled disk") { group[1].disk_worker().stall(1h); }
  SUBCASE("hanging") { group[1].pause(); }
  SUBCASE("cut off") { group.cut_off(group[1]); }
  group.write();
  group.run_for(30s);
  CHECK(group.transfers.empty());
  // Not at a shutdown either.
  group.begin_shutdown(0);
  CHECK(group.leads_within(2, 1s));
  for (const base::NodeId to : group.transfers) CHECK((to == group[2].id()));
}

TEST_CASE("leader priority: a member that reaches fewer members than the leader does not get the leadership") {
  PriorityGroup group({2, 9, 1});
  group[1].kill();
  REQUIRE(group.leads_within(0, 20s));
  group.cluster.network().cut(group[1].id(), group[2].id());
  group.cluster.network().cut(group[2].id(), group[1].id());
  group.cluster.start(group[1]);
  CHECK_FALSE(group.leads_within(1, 40s));
  group.cluster.network().heal();
  CHECK(group.leads_within(1, 10s));
}

TEST_CASE("leader priority: a member that is down for all does not keep the leadership from moving") {
  PriorityGroup group({2, 9, 1});
  REQUIRE(group.leads_within(1, 10s));
  group[2].kill();
  group.move_to(0);
  CHECK(group.leads_within(1, 30s));
}

TEST_CASE("leader priority: a member that keeps crashing gets the leadership less and less often") {
  PriorityGroup group({5, 9, 1});
  REQUIRE(group.leads_within(1, 10s));
  std::vector<base::Duration> waits;
  for (int crash = 0; crash < 3; ++crash) {
    group[1].kill();
    REQUIRE(group.leads_within(0, 2 * LeaderPlacement::kPauseMax));
    group.cluster.start(group[1]);
    const base::Instant started = group.cluster.world().now();
    REQUIRE(group.leads_within(1, 2 * LeaderPlacement::kPauseMax));
    waits.push_back(group.cluster.world().now() - started);
  }
  CHECK((waits[1] > waits[0] + 3s));
  CHECK((waits[2] > waits[1] + 3s));
}

TEST_CASE("leader priority: a leader that stops chooses the next highest priority") {
  for (const size_t second : {1, 2}) {
    CAPTURE(second);
    std::array<uint32_t, 3> priorities{1, 0, 0};
    priorities[second] = 1;
    PriorityGroup group(priorities);
    group.run_for(2s);
    group.move_to(0);
    group.begin_shutdown(0);
    group.run_for(3s);
    REQUIRE_FALSE(group.transfers.empty());
    for (const base::NodeId to : group.transfers) CHECK((to == group[second].id()));
  }
}

TEST_CASE("leader priority: the best follower asks a leader that knows no priorities") {
  PriorityGroup group({1, 5, 9});
  REQUIRE(group.leads_within(2, 10s));
  // Member 0 now acts like Go etcd: it checks no other member, and has no fitness page.
  group.at(group[0], [](member::Node& node) { node.components().fitness.stop(); });
  group.cluster.set_on_answer([id = group[0].id()](peer::Answer& answer) {
    browsepb::MemberFitness fitness;
    if (fitness.ParseFromString(answer.body) && fitness.member().id() == id.value()) answer.status = 404;
  });
  group.move_to(0);
  CHECK(group.leads_within(2, 15s));
  for (const base::NodeId to : group.transfers) CHECK((to == group[2].id()));
}

TEST_CASE("successor: a follower that lags is never preferred to one with the whole log") {
  Three group;
  Machine& leader = *group.cluster.leader();
  Machine &lagging = *group.others(leader)[0], &complete = *group.others(leader)[1];
  lagging.disk_worker().stall(1h);
  etcdserverpb::PutRequest put;
  put.set_key("key");
  REQUIRE(group.propose(wire::Op::kPut, put).empty());
  // The condition is evaluated after every event, so also between the two heartbeat responses after a quorum check.
  CHECK_FALSE(group.cluster.world().run_while_not(
      20s, [&] { return leader.node().components().leader_placement.successor() != complete.id(); }));
}

// What /health/can-stop at `queried` says about `subject`.
bool may_stop(PriorityGroup& group, size_t queried, size_t subject) {
  std::optional<bool> verdict;
  group.cluster.at_once(group[queried], [&verdict, id = group[subject].id()](member::Node& node) {
    node.components().fitness.survey([&verdict, id](const base::Result<browsepb::FitnessResponse>& cluster) {
      verdict = cluster.ok() && member::judge_stop(*cluster, id.value()).safe();
    });
  });
  REQUIRE(group.cluster.world().run_while_not(6s, [&verdict] { return verdict.has_value(); }));
  return *verdict;
}

TEST_CASE("can-stop: a voter that has just become unfit does not count") {
  PriorityGroup group({1, 1, 1});
  group.move_to(0);
  group.settle();
  for (const size_t subject : {0, 1, 2}) CHECK(may_stop(group, 1, subject));
  SUBCASE("killed") { group[2].kill(); }
  SUBCASE("hanging") { group[2].pause(); }
  SUBCASE("damaged") { group.fail_store(2); }
  SUBCASE("stopping") { group.begin_shutdown(2); }
  SUBCASE("stalled disk") {
    group[2].disk_worker().stall(1h);
    group.write();
  }
  SUBCASE("cut off from the leader only") { group.cluster.network().cut(group[0].id(), group[2].id()); }
  CHECK_FALSE(may_stop(group, 1, 0));
  CHECK_FALSE(may_stop(group, 1, 1));
  CHECK(may_stop(group, 1, 2));
}

TEST_CASE("can-stop: a leader that has just been cut off says no") {
  PriorityGroup group({1, 1, 1});
  group.move_to(0);
  group.cut_off(group[0]);
  CHECK_FALSE(may_stop(group, 0, 0));
}

}  // namespace
}  // namespace sim
