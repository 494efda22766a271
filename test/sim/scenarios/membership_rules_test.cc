// Membership changes that overlap with other events: an election, a leadership transfer, or another membership change.
#include <doctest/doctest.h>

#include <algorithm>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "member/replication/raft_driver.h"
#include "member/replication/reconfiguration.h"
#include "sim/harness/three.h"

namespace {

using base::Status;
using sim::kPatience;
using sim::Machine;
using namespace std::chrono_literals;

struct MembershipGroup : sim::Three {
  MembershipGroup() { cluster.world().run_for(kPatience); }  // A peer counts as healthy only after some time.
  // The result is "pending" until the change completes, then its error, or "" on success.
  std::shared_ptr<std::string> add(Machine& machine, uint64_t id, bool is_learner) {
    cluster::Member added;
    added.id = base::NodeId(id);
    added.peer_urls = {"http://10.0.0." + std::to_string(id) + ":2380"};
    added.is_learner = is_learner;
    return submit(machine, [added](member::Reconfiguration& changes, const member::Reconfiguration::Done& done) {
      changes.add(added, done, nullptr);
    });
  }
  std::shared_ptr<std::string> add_learner(Machine& machine, uint64_t id) { return add(machine, id, true); }
  // A conf change that leaves the membership as it is.
  std::shared_ptr<std::string> update(Machine& machine, const Machine& target) {
    return submit(machine, [&target](member::Reconfiguration& changes, const member::Reconfiguration::Done& done) {
      changes.update(target.id(), {target.url()}, done, nullptr);
    });
  }
  std::shared_ptr<std::string> remove(Machine& machine, base::NodeId id) {
    return submit(machine, [id](member::Reconfiguration& changes, const member::Reconfiguration::Done& done) {
      changes.remove(id, done, nullptr);
    });
  }

 private:
  using Change = std::function<void(member::Reconfiguration&, const member::Reconfiguration::Done&)>;
  std::shared_ptr<std::string> submit(Machine& machine, Change change) {
    auto result = std::make_shared<std::string>("pending");
    cluster.at_once(machine, [change = std::move(change), result](member::Node& node) {
      change(node.components().reconfiguration, [result](const Status& status) { *result = status.text(); });
    });
    return result;
  }
};

etcdserverpb::PutRequest sample_put() {
  etcdserverpb::PutRequest request;
  request.set_key("key");
  return request;
}

}  // namespace

TEST_CASE("membership rules: concurrent changes are serialized, whichever member receives them") {
  MembershipGroup group;
  Machine& leader = *group.cluster.leader();
  const std::vector<Machine*> others = group.others(leader);
  const auto added = group.add_learner(*others[0], 99);
  std::vector<std::shared_ptr<std::string>> updated;
  for (Machine* machine : {&leader, others[0], others[1], &leader}) updated.push_back(group.update(*machine, *others[1]));
  group.cluster.world().run_for(1s);
  CHECK(*added == "");
  for (const auto& result : updated) CHECK(*result == "");
}

TEST_CASE("membership rules: concurrent additions keep a quorum of started members") {
  MembershipGroup group;
  Machine& leader = *group.cluster.leader();
  std::vector<std::shared_ptr<std::string>> results;
  for (uint64_t id = 97; id <= 99; ++id) results.push_back(group.add(id == 98 ? group.follower() : leader, id, false));
  group.cluster.world().run_for(kPatience);
  CHECK(std::ranges::count(results, std::string(), [](const auto& one) { return *one; }) == 2);
  CHECK(leader.node().components().membership.voter_count() == 5);
  CHECK(group.propose(wire::Op::kPut, sample_put()) == "");
}

TEST_CASE("membership rules: a change requested without a leader is made once the next leader has applied its log") {
  MembershipGroup group;
  Machine& dead = *group.cluster.leader();
  const std::vector<Machine*> others = group.others(dead);
  group.cluster.network().set_fixed_delay(300us);  // Otherwise a message of the dead leader can be late.
  for (int i = 0; i < 200; ++i) {
    for (Machine* machine : others) group.ask(*machine, wire::Op::kPut, sample_put(), [](const sim::Answer&) {});
    group.cluster.world().run_for(100us);
  }
  dead.kill();
  group.cluster.world().run_for(1ms);  // Its last messages arrive before its connections close.
  for (Machine* machine : others) {
    group.cluster.at_once(*machine, [&dead](member::Node& node) { node.components().driver.on_gone(dead.id()); });
  }
  group.cluster.world().run_for(1ms);
  REQUIRE(others[0]->node().requests().leader() == base::kNoNode);
  const auto result = group.update(*others[0], *others[1]);
  group.cluster.world().run_for(2s);
  REQUIRE(group.cluster.leader() != nullptr);
  CHECK(*result == "");
}

TEST_CASE("membership rules: a change requested during a leadership transfer is made by the next leader") {
  MembershipGroup group;
  Machine& leader = *group.cluster.leader();
  group.cluster.at_once(leader, [](member::Node& node) { node.components().reconfiguration.hand_over([](const Status&) {}); });
  const auto result = group.add_learner(leader, 99), update_result = group.update(group.follower(), leader);
  group.cluster.world().run_for(1s);
  CHECK(group.cluster.leader() != &leader);
  CHECK(*result == "");
  CHECK(*update_result == "");
}

// A new Go leader may apply its inherited entries later than we do, and would drop a change that arrives before then.
TEST_CASE("membership rules: changes are forwarded to a new leader only after a delay") {
  constexpr base::Duration kSettled = 250ms;
  MembershipGroup group;
  Machine& before = *group.cluster.leader();
  const auto another_leads = [&] {
    return before.node().requests().leader() != base::kNoNode && !before.node().requests().is_leader();
  };
  std::optional<base::Instant> forwarded_at;
  group.cluster.set_on_sent([&](base::NodeId, const raft::Message& message) {
    if (message.type == raft::MessageType::kProp && message.entries[0].type != raft::EntryType::kNormal)
      forwarded_at = group.cluster.world().now();
  });
  group.cluster.at_once(before, [](member::Node& node) { node.components().reconfiguration.hand_over([](const Status&) {}); });
  const auto result = group.update(before, before);
  REQUIRE(group.cluster.world().run_while_not(1s, another_leads));
  const base::Instant elected = group.cluster.world().now();
  group.cluster.world().run_for(1s);
  CHECK(*result == "");
  REQUIRE(forwarded_at.has_value());
  CHECK(*forwarded_at - elected > kSettled);
}

TEST_CASE("membership rules: when the leader is removed no write is lost, and none waits for an election") {
  constexpr int kWrites = 400;
  int done = 0;
  base::Duration longest{};
  MembershipGroup group;
  Machine& removed = *group.cluster.leader();
  Machine& other = group.follower();
  const auto result = group.remove(other, removed.id());
  for (int i = 0; i < kWrites; ++i) {
    group.ask(other, wire::Op::kPut, sample_put(), [&, sent_at = group.cluster.world().now()](const sim::Answer& answer) {
      done += answer.kind == sim::Answer::kOk ? 1 : 0;
      longest = std::max(longest, group.cluster.world().now() - sent_at);
    });
    group.cluster.world().run_for(5ms);
  }
  group.cluster.world().run_for(kPatience);
  CHECK(*result == "");
  CHECK_FALSE(removed.up());
  CHECK(done == kWrites);
  CHECK(longest < 500ms);
}

TEST_CASE("membership rules: a stopping leader skips a successor that hangs") {
  for (const size_t hung : {0, 1}) {
    CAPTURE(hung);
    bool handed_over = false;
    MembershipGroup group;
    Machine& leader = *group.cluster.leader();
    group.others(leader)[hung]->pause();
    group.cluster.at_once(leader, [&handed_over](member::Node& node) {
      node.components().reconfiguration.hand_over([&handed_over](const Status& done) { handed_over = done.ok(); });
    });
    CHECK(group.cluster.world().run_while_not(4s, [&handed_over] { return handed_over; }));
  }
}
