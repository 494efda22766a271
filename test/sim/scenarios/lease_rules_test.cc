// What a member does for those who hold leases when something is wrong: nobody leads, the leader has no quorum or stood still,
// ends are refused; and what a new leader knows of the time that is left.
#include <doctest/doctest.h>

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "member/errors.h"
#include "member/leases.h"
#include "member/replication/raft_driver.h"
#include "member/replication/reconfiguration.h"
#include "sim/harness/three.h"

namespace {

using base::Duration;
using base::Instant;
using base::LeaseId;
using base::Result;
using base::Status;
using sim::kPatience;
using sim::kReadyWithin;
using sim::Machine;
using wire::Op;
using namespace std::chrono_literals;

constexpr LeaseId kLease{77};

struct Holders : sim::Three {
  using Three::Three;
  void grant(LeaseId id, int64_t ttl_s) {
    etcdserverpb::LeaseGrantRequest request;
    request.set_id(id.value());
    request.set_ttl(ttl_s);
    REQUIRE(propose(Op::kLeaseGrant, request).empty());
  }
  // Answers come in any order; `after`: how long it took.
  struct Renewal {
    std::optional<Result<int64_t>> ttl;
    Duration after{};
  };
  void renew(Machine& machine, LeaseId id, std::shared_ptr<Renewal> out) {
    cluster.at_once(machine, [this, id, out, asked = cluster.world().now()](member::Node& node) {
      node.components().leases.renew(id, [this, out, asked](Result<int64_t> ttl) {
        out->ttl = std::move(ttl);
        out->after = cluster.world().now() - asked;
      });
    });
  }
  std::shared_ptr<Renewal> renew(Machine& machine, LeaseId id) {
    auto out = std::make_shared<Renewal>();
    renew(machine, id, out);
    return out;
  }
  void run_for(Duration span) { cluster.world().run_for(span); }
  void turn_on_checkpoints() {
    for (const auto& machine : cluster.machines()) {
      machine->kill();
      REQUIRE(machine->next_config().feature_gates.set("LeaseCheckpoint=true,LeaseCheckpointPersist=true").ok());
      cluster.start(*machine);
    }
    settle();
  }
  int64_t remaining_s(Machine& machine, LeaseId id) {
    std::optional<Result<member::Leases::Found>> found;
    cluster.at_once(machine, [&](member::Node& node) {
      node.components().leases.find(id, false, [&found](Result<member::Leases::Found> answer) { found = std::move(answer); });
    });
    REQUIRE(cluster.world().run_while_not(kReadyWithin, [&] { return found.has_value(); }));
    REQUIRE(found->ok());
    return (*found)->remaining_s;
  }
};

}  // namespace

TEST_CASE("lease rules: whoever is asked while nobody leads answers when somebody does") {
  Holders group;
  group.grant(kLease, 60);
  Machine& dead = *group.cluster.leader();
  dead.kill();
  const auto knows_no_leader = [](Machine* machine) { return machine->node().requests().leader() == base::kNoNode; };
  for (Machine* machine : group.others(dead)) {
    group.cluster.at_once(*machine, [&dead](member::Node& node) { node.components().driver.on_gone(dead.id()); });
  }
  std::vector<std::shared_ptr<Holders::Renewal>> renewals;
  bool asked_without = false;
  for (int i = 0; i < 1000; ++i) {
    for (Machine* machine : group.others(dead)) {
      asked_without |= knows_no_leader(machine);
      renewals.push_back(group.renew(*machine, kLease));
    }
    group.run_for(200us);
  }
  REQUIRE(asked_without);
  group.settle();
  group.run_for(1s);
  for (const auto& renewal : renewals) {
    REQUIRE(renewal->ttl.has_value());
    CHECK(renewal->ttl->ok());
  }
}

TEST_CASE("lease rules: an answer of the leader that says nothing of the lease is no answer") {
  Holders group;
  group.grant(kLease, 60);
  group.settle();
  Machine& asked = group.follower();
  int empty = 0;  // answers to come
  group.cluster.set_on_answer([&empty](peer::Answer& answer) {
    if (empty > 0 && empty-- > 0) answer.body.clear();
  });
  empty = 2;
  const auto renewal = group.renew(asked, kLease);
  group.run_for(2s);
  REQUIRE(renewal->ttl.has_value());
  REQUIRE(renewal->ttl->ok());
  CHECK(**renewal->ttl == 60);
  empty = 2;
  CHECK(group.remaining_s(asked, kLease) > 50);
  CHECK(empty == 0);
}

TEST_CASE("lease rules: a leader that does not know yet that another one leads calls no lease of that one unknown") {
  Holders group;
  Machine& old = *group.cluster.leader();
  group.cut_off(old);
  for (Machine* other : group.others(old)) {
    group.cluster.at_once(*other, [&old](member::Node& node) { node.components().driver.on_gone(old.id()); });
  }
  REQUIRE(group.cluster.world().run_while_not(800ms, [&] { return group.cluster.leader() != &old; }));
  group.grant(kLease, 60);
  REQUIRE(old.node().requests().is_leader());
  const auto renewal = group.renew(old, kLease);
  std::optional<Result<member::Leases::Found>> found;
  group.cluster.at_once(old, [&found](member::Node& node) {
    node.components().leases.find(kLease, false, [&found](Result<member::Leases::Found> answer) { found = std::move(answer); });
  });
  group.run_for(50ms);
  group.cluster.network().heal();
  group.run_for(kPatience);
  REQUIRE(renewal->ttl.has_value());
  CHECK(renewal->ttl->ok());
  REQUIRE(found.has_value());
  CHECK(found->ok());
}

// The others believe its process gone, and need not wait for an election timeout; it believes that it leads for up to two.
TEST_CASE("lease rules: what a leader promised while another one led already is kept") {
  constexpr int64_t kTtl = 5;
  constexpr Duration kDrift = 200ms;  // Clocks differ by up to two percent.
  for (uint64_t seed = 1; seed <= 5; ++seed) {
    CAPTURE(seed);
    Holders group(seed);
    Machine& old = *group.cluster.leader();
    group.grant(kLease, kTtl);
    group.cut_off(old);
    for (Machine* other : group.others(old)) {
      group.cluster.at_once(*other, [&old](member::Node& node) { node.components().driver.on_gone(old.id()); });
    }
    if (seed % 2 == 0) {  // A renewal at the new leader must not shorten its allowance for the old one.
      REQUIRE(group.cluster.world().run_while_not(800ms, [&] { return group.cluster.leader() != &old; }));
      (void)group.renew(*group.cluster.leader(), kLease);
    }
    Instant promised{};
    while (old.node().requests().is_leader()) {
      const auto renewal = group.renew(old, kLease);
      group.run_for(10ms);
      if (renewal->ttl && renewal->ttl->ok()) promised = group.cluster.world().now() + std::chrono::seconds(**renewal->ttl);
    }
    REQUIRE(group.cluster.leader() != &old);
    group.run_for(promised - kDrift - group.cluster.world().now());
    CHECK(group.cluster.leader()->node().components().leases.exists(kLease));
  }
}

TEST_CASE("lease rules: who waits for an end that a leader without a quorum cannot bring asks the next leader") {
  Holders group;
  Machine& old = *group.cluster.leader();
  group.grant(kLease, 6);
  // Its clock goes on, its proposals do not; a lease that is over is no longer renewed.
  group.run_for(5900ms);
  group.cut_off(old);
  group.run_for(300ms);
  const auto renewal = group.renew(old, kLease);
  group.run_for(100ms);
  CHECK_FALSE(renewal->ttl.has_value());
  group.run_for(3s);  // It has stepped down by now.
  REQUIRE(old.node().requests().leader() == base::kNoNode);
  group.cluster.network().heal();
  group.run_for(kPatience);
  REQUIRE(renewal->ttl.has_value());
  CHECK(renewal->ttl->ok());  // It has given every lease its time again.
}

TEST_CASE("lease rules: those who waited for an end leave room for as many others") {
  constexpr int kRounds = 2;
  constexpr size_t kEach = member::Leases::kWaitsMax * 3 / 5;
  Holders group;
  Machine& leader = *group.cluster.leader();
  for (int round = 0; round < kRounds; ++round) {
    CAPTURE(round);
    const LeaseId id(100 + round);
    group.grant(id, 3);
    group.run_for(2900ms);
    for (Machine* other : group.others(leader)) other->pause();
    group.run_for(200ms);
    size_t told = 0, not_found = 0;
    group.cluster.at_once(leader, [&](member::Node& node) {
      for (size_t i = 0; i < kEach; ++i) {
        node.components().leases.renew_here(id, [&](const Result<int64_t>& ttl) {
          ++told;
          not_found += !ttl.ok() && ttl.status().code() == base::Code::kNotFound ? 1 : 0;
        });
      }
    });
    group.run_for(10ms);
    CHECK(told == 0);
    for (Machine* other : group.others(leader)) other->resume();
    group.run_for(2s);
    REQUIRE(group.cluster.leader() == &leader);
    CHECK(told == kEach);
    CHECK(not_found == kEach);
  }
}

TEST_CASE("lease rules: while ends are refused they are asked for at a rate; when they no longer are, all end") {
  constexpr int kLeases = 3000;
  constexpr Duration kRefused = 5s;
  Holders group;
  for (int i = 0; i < kLeases; ++i) {
    etcdserverpb::LeaseGrantRequest request;
    request.set_id(1000 + i);
    request.set_ttl(3);
    group.ask(*group.cluster.leader(), Op::kLeaseGrant, request, [](const sim::Answer&) {});
    if (i % 100 == 0) group.run_for(5ms);
  }
  group.run_for(1s);
  member::Node& node = group.cluster.leader()->node();
  REQUIRE(node.components().leases.lessor().size() == kLeases);
  REQUIRE(group.alarm(etcdserverpb::AlarmRequest::ACTIVATE, etcdserverpb::CORRUPT).empty());
  group.run_for(3s);
  const base::Index before = node.requests().applied_index();
  group.run_for(kRefused);
  const uint64_t asked = node.requests().applied_index().value() - before.value();
  CHECK(node.components().leases.lessor().size() == kLeases);
  CHECK(asked > 0);
  CHECK(asked <= (kRefused / member::Leases::kRevokePause + 1) * member::Leases::kRevokesInFlightMax);
  REQUIRE(group.alarm(etcdserverpb::AlarmRequest::DEACTIVATE, etcdserverpb::CORRUPT).empty());
  CHECK(group.cluster.world().run_while_not(5s, [&] { return node.components().leases.lessor().size() == 0; }));
}

// As at the beginning of a term. Raft also puts one in the place of a change of the members that it refuses.
TEST_CASE("lease rules: an empty entry in the middle of a term gives no lease more time") {
  Holders group;
  group.grant(kLease, 10);
  group.run_for(9500ms);
  group.cluster.at_once(*group.cluster.leader(), [](member::Node& node) {
    CHECK(node.components().driver.propose(std::make_shared<const std::string>()).ok());
  });
  group.run_for(800ms);
  CHECK_FALSE(group.cluster.leader()->node().components().leases.exists(kLease));
}

TEST_CASE("lease rules: what is left is told to the others again and again, and a renewal takes it back") {
  Holders group;
  group.turn_on_checkpoints();
  constexpr LeaseId kRenewed{78};
  group.grant(kLease, 1000);
  group.grant(kRenewed, 1000);
  group.run_for(650s);  // It is told every 300 s.
  for (Machine* machine : {group.cluster.leader(), &group.follower()}) {
    const auto renewal = group.renew(*machine, kRenewed);
    group.run_for(1s);
    REQUIRE(renewal->ttl.has_value());
    CHECK(renewal->ttl->ok());
  }
  Machine& old = *group.cluster.leader();
  old.kill();
  group.settle();
  Machine& leader = *group.cluster.leader();
  CHECK(group.remaining_s(leader, kLease) <= 400 + 2);  // and what a new leader gives on top
  CHECK(group.remaining_s(leader, kLease) >= 1000 - 660);
  CHECK(group.remaining_s(leader, kRenewed) > 990);
}

TEST_CASE("lease rules: what is left is told later if the log takes nothing just then") {
  Holders group;
  group.turn_on_checkpoints();
  group.grant(kLease, 1000);
  group.run_for(299s);
  // As many proposals wait as may: the disks stand still.
  for (const auto& machine : group.cluster.machines()) machine->disk_worker().stall(3s);
  group.at(*group.cluster.leader(), [](member::Node& node) {
    etcdserverpb::DeleteRangeRequest nothing;
    nothing.set_key("nothing");
    const std::string body = nothing.SerializeAsString();
    const auto ignore = [](const Status&, int64_t, const std::string&) {};
    for (size_t i = 0; i < member::kProposalsMax; ++i) {
      node.requests().propose_own(Op::kDeleteRange, body, std::make_unique<sim::ReplyWaiter>(ignore));
    }
  });
  group.run_for(60s);
  group.cluster.leader()->kill();
  group.settle();
  CHECK(group.remaining_s(*group.cluster.leader(), kLease) <= 700 + 2);
}

TEST_CASE("lease rules: no time is promised that the others do not hear of") {
  Holders group;
  group.turn_on_checkpoints();
  group.grant(kLease, 1000);
  group.run_for(310s);  // They know of 700 s.
  // A leader that is full takes nothing more: nobody's disk gets anything done.
  for (const auto& machine : group.cluster.machines()) machine->set_slowness(100'000, 1);
  Machine& leader = *group.cluster.leader();
  group.at(leader, [](member::Node& node) {
    const auto data = std::make_shared<const std::string>(1 << 20, 'x');
    while (node.components().driver.propose(data).ok()) {
    }
  });
  const auto renewal = group.renew(leader, kLease);
  group.run_for(100ms);
  REQUIRE(group.cluster.leader() == &leader);
  CHECK_FALSE((renewal->ttl && renewal->ttl->ok()));
}

TEST_CASE("lease rules: what a quorum said before a leader stood still again does not count") {
  Holders group;
  Machine& leader = *group.cluster.leader();
  group.grant(kLease, 60);
  constexpr Duration kStill = 600ms;  // less than an election timeout
  leader.pause();
  group.run_for(kStill);
  leader.resume();
  group.run_for(1us);
  const auto renewal = group.renew(leader, kLease);
  group.run_for(1us);
  REQUIRE_FALSE(renewal->ttl.has_value());
  leader.pause();  // The others' answers come while it stands still.
  group.run_for(kStill);
  group.cut_off(leader);
  leader.resume();
  group.run_for(50ms);
  std::optional<bool> certain;
  group.cluster.at_once(leader,
                        [&certain](member::Node& node) { certain = node.components().leases.renew_now(kLease).has_value(); });
  group.run_for(1ms);
  REQUIRE(certain.has_value());
  CHECK_FALSE(*certain);
}

TEST_CASE("lease rules: what a leader says of ends is for its own term, and is handed to no other") {
  Holders group;
  group.grant(kLease, 60);
  Machine& leader = *group.cluster.leader();
  etcdserverpb::LeaseRevokeRequest revoke;
  revoke.set_id(kLease.value());
  const auto say = [&](Machine& machine) {
    std::optional<std::string> said;
    group.cluster.call(
        machine,
        [revoke](member::Node& node, const sim::Cluster::Reply& reply) {
          node.requests().propose_in_term(Op::kLeaseRevoke, revoke,
                                          [reply](const Status& status) { sim::ReplyWaiter(reply).done({status, 0, {}}); });
        },
        kPatience, [&said](const sim::Answer& answer) { said = answer.error; });
    group.run_for(1s);
    return said;
  };
  CHECK(say(group.follower()) == member::errors::not_leader().to_string());
  group.run_for(kPatience);
  CHECK(leader.node().components().leases.exists(kLease));
  // Nobody is there to take the leadership, and what clients ask is held back meanwhile.
  group.cut_off(leader);
  group.cluster.at_once(leader, [](member::Node& node) { node.components().reconfiguration.hand_over([](const Status&) {}); });
  group.run_for(100us);
  CHECK(say(leader) == member::errors::not_leader().to_string());
  group.cluster.network().heal();
  group.settle();
  group.run_for(1s);
  CHECK(group.cluster.leader()->node().components().leases.exists(kLease));
  CHECK(say(*group.cluster.leader()) == "");
  CHECK_FALSE(group.cluster.leader()->node().components().leases.exists(kLease));
}

TEST_CASE("lease rules: time in which the leader is frozen does not count against leases") {
  constexpr LeaseId kAbandoned{78};
  Holders group;
  group.grant(kLease, 5);
  group.grant(kAbandoned, 5);
  group.run_for(1s);
  Machine& leader = *group.cluster.leader();
  // All three are on one paused host, so no other member takes over.
  for (const auto& machine : group.cluster.machines()) machine->pause();
  group.run_for(8s);
  for (const auto& machine : group.cluster.machines()) machine->resume();
  const auto renewal = group.renew(leader, kLease);
  group.run_for(3500ms);
  REQUIRE(group.cluster.leader() == &leader);
  REQUIRE(renewal->ttl.has_value());
  CHECK(renewal->ttl->ok());
  CHECK(leader.node().components().leases.exists(kAbandoned));
  group.run_for(1s);
  CHECK(leader.node().components().leases.exists(kLease));
  CHECK_FALSE(leader.node().components().leases.exists(kAbandoned));
  group.run_for(1s);
  CHECK_FALSE(leader.node().components().leases.exists(kLease));
}

TEST_CASE("lease rules: leases expire on a leader that stalls again and again") {
  Holders group;
  group.grant(kLease, 2);
  Machine& leader = *group.cluster.leader();
  for (int i = 0; i < 30; ++i) {
    leader.pause();
    group.run_for(400ms);
    leader.resume();
    group.run_for(5ms);
  }
  REQUIRE(group.cluster.leader() == &leader);
  CHECK_FALSE(leader.node().components().leases.exists(kLease));
}

TEST_CASE("lease rules: a distant leader that stalls again and again answers renewals") {
  Holders group;
  group.grant(kLease, 60);
  group.cluster.network().set_fixed_delay(20ms);
  Machine& leader = *group.cluster.leader();
  std::shared_ptr<Holders::Renewal> renewal;
  for (int i = 0; i < 5; ++i) {
    leader.pause();
    group.run_for(400ms);
    leader.resume();
    if (i == 1) renewal = group.renew(leader, kLease);
    group.run_for(30ms);
  }
  CHECK((renewal->ttl.has_value() && renewal->ttl->ok()));
}
