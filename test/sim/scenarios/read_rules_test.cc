// Linearizable reads where a shortcut would be stale: a deposed leader that is still followed by a minority, and responses that
// are late or repeated. mutants/mutants.txt has the bugs that these scenarios must find.
#include <doctest/doctest.h>

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "member/replication/raft_driver.h"
#include "member/replication/reconfiguration.h"
#include "sim/harness/three.h"

namespace {

using sim::Machine;
using namespace std::chrono_literals;

struct ReadGroup : sim::Three {
  using Three::Three;
  // The revision that a read has seen, once it has succeeded.
  using Seen = std::shared_ptr<std::optional<int64_t>>;

  Seen read(Machine& machine) {
    const Seen seen = std::make_shared<std::optional<int64_t>>();
    cluster.at_once(machine, [seen](member::Node& node) {
      node.requests().linearizable_barrier([seen, &node](const base::Status& status) {
        if (status.ok()) *seen = node.components().store.current_revision();
      });
    });
    cluster.world().run_for(20ms);
    return seen;
  }
  // Returns the revision of the write.
  int64_t write() {
    etcdserverpb::PutRequest put;
    put.set_key("key");
    REQUIRE(propose(wire::Op::kPut, put).empty());
    return cluster.leader()->node().components().store.current_revision();
  }
  void expect_revision(const Seen& seen, int64_t revision) {
    REQUIRE(cluster.world().run_while_not(sim::kPatience, [&seen] { return seen->has_value(); }));
    CHECK(**seen >= revision);
  }
  void deliver(Machine& machine, const raft::Message& message) {
    cluster.at_once(machine, [message](member::Node& node) { node.components().driver.on_messages({message}); });
    cluster.world().run_for(20ms);
  }
  Machine& add_learner() {
    cluster.world().run_for(sim::kPatience);  // A peer counts as healthy only after some time.
    cluster::Member learner;
    learner.id = base::NodeId(99);
    learner.peer_urls = {"http://10.0.0.4:2380"};
    learner.is_learner = true;
    at(*cluster.leader(), [&learner](member::Node& node) {
      node.components().reconfiguration.add(learner, [](const base::Status& added) { CHECK(added.ok()); }, nullptr);
    });
    settle();
    Machine& machine = cluster.add_machine(cluster.machine(0).config().initial_cluster + ",m3=" + learner.peer_urls.front());
    cluster.start(machine);
    settle();
    return machine;
  }
  // The other members elect a new leader, while `companion` still follows the old one.
  void depose_leader_with(Machine& companion) {
    Machine& old = *cluster.leader();
    for (Machine* other : others(old)) {
      if (other == &companion) continue;
      for (const Machine* isolated : {&old, &companion}) {
        cluster.network().cut(isolated->id(), other->id());
        cluster.network().cut(other->id(), isolated->id());
      }
      cluster.at_once(*other, [&old](member::Node& node) { node.components().driver.on_gone(old.id()); });
    }
    REQUIRE(cluster.world().run_while_not(800ms, [&] { return cluster.leader() != &old; }));
  }
};

}  // namespace

TEST_CASE("read rules: a deposed leader confirms no read of a member with which it has no quorum") {
  for (const bool is_learner : {false, true}) {
    CAPTURE(is_learner);
    ReadGroup group(7, is_learner ? 3 : 5);
    Machine& companion = is_learner ? group.add_learner() : group.follower();
    Machine& old = *group.cluster.leader();
    group.depose_leader_with(companion);
    const int64_t written = group.write();
    const ReadGroup::Seen at_companion = group.read(companion), at_old = group.read(old);
    REQUIRE(old.node().requests().is_leader());
    REQUIRE(companion.node().requests().leader() == old.id());
    group.cluster.world().run_for(200ms);
    group.cluster.network().heal();
    group.expect_revision(at_companion, written);
    group.expect_revision(at_old, written);
  }
}

TEST_CASE("read rules: a delayed or repeated response confirms no read that began after its request") {
  ReadGroup group;
  Machine &leader = *group.cluster.leader(), &follower = group.follower();
  group.cluster.network().set_fixed_delay(1ms);
  std::vector<raft::Message> responses;
  group.cluster.set_on_sent([&responses](base::NodeId, const raft::Message& message) {
    if (message.type == raft::MessageType::kReadIndexResp) responses.push_back(message);
  });
  group.cluster.network().cut(leader.id(), follower.id());
  const ReadGroup::Seen early = group.read(follower);
  REQUIRE_FALSE(responses.empty());
  const raft::Message delayed = responses.back();
  const int64_t written = group.write();
  const ReadGroup::Seen late = group.read(follower);
  for (int i = 0; i < 2; ++i) group.deliver(follower, delayed);
  CHECK(early->has_value());
  group.cluster.network().heal();
  group.expect_revision(late, written);
}

// No member would send this request, but the asker does not rely on that.
TEST_CASE("read rules: a voter that has elected a successor ignores the response of the old leader") {
  for (const bool by_transfer : {false, true}) {
    CAPTURE(by_transfer);
    ReadGroup group;
    Machine &old = *group.cluster.leader(), &asker = *group.others(old)[0], &successor = *group.others(old)[1];
    group.cluster.network().set_fixed_delay(1ms);
    std::optional<raft::Message> request, response;
    group.cluster.set_on_sent([&](base::NodeId from, const raft::Message& message) {
      if (message.type == raft::MessageType::kReadIndex && from == asker.id()) request = message;
      if (message.type == raft::MessageType::kReadIndexResp && from == old.id()) response = message;
    });
    if (by_transfer) {
      group.cluster.at_once(old,
                            [&successor](member::Node& node) { node.components().driver.transfer_leader(successor.id()); });
    } else {
      for (Machine* other : group.others(old)) {
        group.cluster.at_once(*other, [&old](member::Node& node) { node.components().driver.on_gone(old.id()); });
      }
    }
    group.cluster.world().run_for(1us);
    group.cut_off(old);
    REQUIRE(group.cluster.world().run_while_not(800ms, [&] { return group.cluster.leader() != &old; }));
    if (group.cluster.leader() == &asker) {
      group.at(asker, [&successor](member::Node& node) { node.components().driver.transfer_leader(successor.id()); });
    }
    REQUIRE(group.cluster.leader() == &successor);
    (void)group.write();
    group.cluster.network().cut(successor.id(), asker.id());
    const ReadGroup::Seen seen = group.read(asker);
    REQUIRE(request.has_value());
    request->to = old.id();
    group.deliver(old, *request);
    REQUIRE(response.has_value());
    group.deliver(asker, *response);
    CHECK_FALSE(seen->has_value());
  }
}
