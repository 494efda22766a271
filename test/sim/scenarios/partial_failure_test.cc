// Tests of a disk or link that fails while its member keeps running: recovery times, and cases without a leader change.
#include <doctest/doctest.h>

#include "member/errors.h"
#include "member/observe/state_report.h"
#include "member/operations/fitness_check.h"
#include "member/replication/raft_driver.h"
#include "member/replication/reconfiguration.h"
#include "sim/harness/serving_group.h"
#include "unit/sized.h"

namespace sim {
namespace {

using namespace std::chrono_literals;

// --- elections ---

TEST_CASE("partial failure: an election succeeds although a voter's syncs take longer than its timeout") {
  constexpr base::Duration kSync = 2100ms;
  uint64_t repeated_elections = 0;
  for (uint64_t seed = 1; seed <= sized(2, 10); ++seed) {
    CAPTURE(seed);
    ServingGroup group(seed);
    group.start_clients();
    group.slow_log(1, kSync);
    group.run_for(1s);
    group[0].kill();
    group.run_for(15s);
    CHECK(group.check_goal({1, 2}, kServiceGapMax + 3 * kSync) == "");
    repeated_elections += group.terms() - 1;
  }
  CHECK(repeated_elections <= 1);  // Both voters may campaign in the same moment.
}

TEST_CASE("partial failure: a transfer to a member whose disk has stalled leaves the leader in place") {
  ServingGroup group(1);
  group.stall_log(1);
  group.transfer_to(1);
  REQUIRE(group[1].node().requests().term() > group[0].node().requests().term());
  CHECK(member::status_of(group[1].node().components()).raftterm() == group[0].node().requests().term().value());
  group.run_for(1s);
  group.start_clients();
  group.run_for(8s);
  CHECK(group.check_goal({0, 2}) == "");
  CHECK(group.terms() == 0);
  bool reports_stall = false;
  group.at(group[1], [&](member::Node& node) {
    member::read_state(node.components(), [&](const browsepb::MemberState& state) { reports_stall = state.wal_stalled(); });
  });
  group.run_for(2s);
  CHECK(reports_stall);
}

TEST_CASE("partial failure: a transfer to a member with a slow disk leaves it time to save its vote") {
  ServingGroup group(1);
  group.slow_log(1, 450ms);
  etcdserverpb::PutRequest put;
  put.set_key("key");
  for (int i = 0; i < 2; ++i) REQUIRE(group.propose(wire::Op::kPut, put).empty());  // two syncs, before the one for the vote
  group.transfer_to(1);
  group.ask(group[2], wire::Op::kPut, put, [](const Answer&) {});
  group.run_for(5s);
  CHECK(group.cluster.leader() == &group[1]);
  CHECK(group.terms() == 1);
}

// --- a stuck leader ---

TEST_CASE("partial failure: a stuck leader hands over although a round trip takes more than half a second") {
  ServingGroup group(1);
  group.cluster.network().set_fixed_delay(275ms);
  group.start_clients();
  group.stall_log(0);
  group.run_for(10s);
  CHECK(group.cluster.leader() != &group[0]);
  CHECK(group.terms() == 1);
}

TEST_CASE("partial failure: a stuck leader hands over") {
  ServingGroup group(1);
  group.start_clients();
  SUBCASE("its WAL stalls") { group.stall_log(0); }
  SUBCASE("its WAL stalls while it reaches only one follower") {
    group.cut(0, 2);
    group.stall_log(0);
  }
  SUBCASE("its store stalls under load") {
    group.stall_store(0);
    group.write_bulk(1);
  }
  group.run_for(12s);
  CHECK(group.check_goal({1, 2}) == "");
  CHECK(group.terms() == 1);
}

TEST_CASE("partial failure: a stuck leader hands over although its followers' stores are slow") {
  std::function<void(ServingGroup&)> stall;
  SUBCASE("its WAL stalls") {
    stall = [](ServingGroup& group) { group.stall_log(0); };
  }
  SUBCASE("its store stalls") {
    stall = [](ServingGroup& group) { group.stall_store(0); };
  }
  for (uint64_t seed = 1; seed <= sized(1, 10); ++seed) {
    CAPTURE(seed);
    ServingGroup group(seed);
    group.start_clients();
    for (const size_t number : {1, 2}) group[number].commit_worker().set_cost([] { return 2200ms; });
    // A stalled store blocks applying only after up to three rounds, and the leader then waits for two of the others' writes.
    for (int i = 0; i < 6; ++i) {
      if (i == 1) stall(group);
      group.write_bulk(1);
      group.run_for(3s);
    }
    CHECK(group.cluster.leader() != &group[0]);
    CHECK(group.terms() == 1);
  }
}

TEST_CASE("partial failure: a leader whose WAL stalls does not wait for the long writes of its followers' stores") {
  ServingGroup group(1);
  group.start_clients();
  for (const size_t number : {1, 2}) group[number].commit_worker().set_cost([] { return 15s; });
  group.run_for(20s);
  group.stall_log(0);
  group.run_for(kServiceGapMax);
  CHECK(group.terms() == 1);
  group.run_for(10s);
  CHECK(group.check_goal({1, 2}) == "");
}

TEST_CASE("partial failure: a stuck leader hands over although its followers' syncs take longer than an election timeout") {
  ServingGroup group(1);
  group.start_clients();
  for (const size_t number : {1, 2}) group.slow_log(number, 1500ms);
  group.stall_log(0);
  CHECK(group.cluster.world().run_while_not(20s, [&] { return group.terms() > 0; }));
  CHECK(group.cluster.leader() != &group[0]);
}

TEST_CASE("partial failure: a stuck leader yields whatever the offers say") {
  ServingGroup group(1);
  group.start_clients();
  SUBCASE("both followers have just handed over") {
    for (int i = 0; i < 2; ++i) {
      group.stall_log(group.cluster.leader()->number(), 3s);
      group.run_for(5s);
    }
    REQUIRE(group.terms() == 2);
  }
  SUBCASE("nobody can dial one follower") {
    for (const size_t number : {0, 2}) group.block_dials(number, 1);
  }
  SUBCASE("the leader can dial nobody") {
    for (const size_t number : {1, 2}) group.block_dials(0, number);
  }
  const Machine* const stuck = group.cluster.leader();
  const uint64_t terms = group.terms();
  group.stall_log(stuck->number());
  group.run_for(3s);
  CHECK(group.cluster.leader() != stuck);
  CHECK(group.terms() == terms + 1);
}

TEST_CASE("partial failure: a stuck leader yields to followers whose syncs are slow now and then") {
  ServingGroup group(1);
  group.start_clients();
  group.stall_log(0);
  for (int i = 0; i < 4; ++i) {
    for (const size_t follower : {1, 2}) group.stall_log(follower, 900ms);
    group.run_for(1500ms);
  }
  CHECK(group.cluster.leader() != &group[0]);
  CHECK(group.terms() == 1);
}

TEST_CASE("partial failure: a stuck leader prefers the follower whose store is fast") {
  for (const size_t slow : {1, 2}) {
    ServingGroup group(1);
    group[slow].commit_worker().set_cost([] { return 2200ms; });
    group.write_bulk(1);
    group.run_for(1s);
    group.stall_log(0);
    group.run_for(8s);
    CHECK(group.cluster.leader() == &group[3 - slow]);
  }
}

TEST_CASE("partial failure: a stuck leader without a successor keeps serving reads and renewals") {
  ServingGroup group(1);
  group.start_clients();
  SUBCASE("a follower is down") { group[2].kill(); }
  SUBCASE("a follower is cut off") { group.cut_off(group[2]); }
  SUBCASE("a follower is stuck too") { group.stall_log(2); }
  SUBCASE("a follower gets stuck a moment later") {
    (void)group.cluster.world().after(700ms, [&group] { group.stall_log(2); });
  }
  SUBCASE("a follower gets stuck just before the handover") {
    (void)group.cluster.world().after(1700ms, [&group] { group.stall_log(2); });
  }
  SUBCASE("the followers have just lost their connection") { group.cut(1, 2); }
  SUBCASE("the followers reject each other's packets") {
    group.cluster.network().set_cuts_reject();
    group.cut(1, 2);
  }
  group.stall_log(0);
  group.run_for(12s);
  CHECK(group.longest_gap(1, wire::Op::kRange) < 1s);
  CHECK(group.has_lease(1));
  CHECK(group.terms() == 0);
}

void hide_offer(peer::Answer& answer) {
  browsepb::MemberFitness fitness;
  if (fitness.ParseFromString(answer.body) && fitness.self_reported()) answer.status = 404;
}

TEST_CASE("partial failure: beside Go etcd without pre-votes, a stuck leader keeps serving reads") {
  ServingGroup group(1);
  for (const auto& machine : group.cluster.machines()) {
    machine->kill();
    machine->next_config().pre_vote = false;
  }
  group.bring_back();
  group.transfer_to(0);
  group.run_for(2s);
  REQUIRE(group.cluster.leader() == &group[0]);
  group.cluster.set_on_answer(hide_offer);
  group.start_clients();
  group.stall_log(0);
  group.cut_off(group[2]);
  group.run_for(12s);
  CHECK(group.longest_gap(1, wire::Op::kRange) < 1s);
}

TEST_CASE("partial failure: beside Go etcd, a stuck leader lets the others find out whether they are a quorum") {
  ServingGroup group(1);
  group.cluster.set_on_answer(hide_offer);
  group.start_clients();
  group.stall_log(0);
  SUBCASE("only the leader's link to a follower is cut") {
    group.cut(0, 2);
    group.run_for(12s);
    CHECK(group.check_goal({1, 2}) == "");
    CHECK(group.terms() == 1);
  }
  SUBCASE("that follower answers requests, but its messages wait behind its proposals") {
    group.cluster.network().set_loss([from = group[2].id(), to = group[0].id()](const raft::Message& message) {
      return message.from == from && message.to == to;
    });
    group.run_for(12s);
    CHECK(group.check_goal({1, 2}) == "");
    CHECK(group.terms() == 1);
  }
  SUBCASE("that follower is cut off from all") {
    group.cut_off(group[2]);
    group.run_for(40s);
    CHECK(group.longest_gap(1, wire::Op::kRange) < kServiceGapMax);
    CHECK(group.has_lease(1));
    CHECK(group.terms() == 0);
  }
  SUBCASE("it is down") {
    group[2].kill();
    group.run_for(12s);
    CHECK(group.longest_gap(1, wire::Op::kRange) < 1s);
    CHECK(group.terms() == 0);
  }
}

TEST_CASE("partial failure: no transfer starts to a member whose disk has not been tested") {
  ServingGroup group(1);
  group[2].kill();
  group.stall_log(1, 5s);
  group.at(group[0], [](member::Node& node) { node.components().health.fail(member::errors::diverged()); });
  CHECK_FALSE(group.cluster.world().run_while_not(4s, [&] { return group[0].node().components().driver.is_transferring(); }));
  group.run_for(4s);
  CHECK(group.cluster.leader() == &group[1]);
}

TEST_CASE("partial failure: a leader whose store is blocked expires only the leases that nobody tries to renew") {
  const char* gate = "FastLeaseKeepAlive=true";
  SUBCASE("renewals are answered") {}
  SUBCASE("renewals wait for the store") { gate = "FastLeaseKeepAlive=false"; }
  ServingGroup group(1, 3, {}, [gate](cluster::Config& config) { REQUIRE(config.feature_gates.set(gate).ok()); });
  group.start_clients();
  group.grant_orphan(12s);
  group[2].kill();
  group.stall_store(0);
  group.write_bulk(1);
  group.run_for(3s);
  group.transfer_to(2);  // It fails, and a quorum must confirm the leader before it renews again.
  group.run_for(12s);
  CHECK(group.has_lease(0));
  CHECK(group.has_lease(1));
  CHECK_FALSE(group.has_orphan(1));
  CHECK(group.terms() == 0);
}

TEST_CASE("partial failure: a leader whose store is blocked answers forwarded renewals after a pause") {
  ServingGroup group(1);
  etcdserverpb::LeaseGrantRequest grant;
  grant.set_id(99);
  grant.set_ttl(60);
  REQUIRE(group.propose(wire::Op::kLeaseGrant, grant).empty());
  group[2].kill();
  group.stall_store(0);
  group.write_bulk(1);
  group.run_for(3s);
  REQUIRE(group[0].node().requests().applied_index() < group[0].node().requests().committed_index());
  group[0].pause();
  group.run_for(600ms);
  group[0].resume();
  const auto is_renewed = std::make_shared<bool>(false);
  group.at(group[1], [is_renewed](member::Node& node) {
    node.components().leases.renew(base::LeaseId(99),
                                   [is_renewed](const base::Result<int64_t>& ttl) { *is_renewed = ttl.ok(); });
  });
  group.run_for(1s);
  CHECK(*is_renewed);
  CHECK(group.terms() == 0);
}

TEST_CASE("partial failure: a flapping disk moves the leadership once, whatever its member's priority") {
  ServingGroup group(1, 3, {{0, 9}});
  etcdserverpb::PutRequest put;
  put.set_key("key");
  for (int i = 0; i < 3; ++i) {
    group.stall_log(0, 4s);
    REQUIRE(group.propose(wire::Op::kPut, put).empty());
    group.run_for(35s);
  }
  CHECK(group.terms() == 1);
  group.run_for(35s);
  CHECK(group.cluster.leader() == &group[0]);
}

TEST_CASE("partial failure: a leader that stops does not choose the member whose store is blocked") {
  for (uint64_t seed = 1; seed <= sized(1, 4); ++seed) {
    CAPTURE(seed);
    ServingGroup group(seed);
    group.stall_store(0);
    group.write_bulk(1);
    group.run_for(10s);
    REQUIRE(group.terms() == 1);
    group.at(*group.cluster.leader(),
             [](member::Node& node) { node.components().reconfiguration.hand_over([](const base::Status&) {}); });
    CHECK(group.terms() == 2);
    CHECK(group.cluster.leader() != &group[0]);
  }
}

// --- links ---

TEST_CASE("partial failure: a voter that reaches both ends of a cut link takes over") {
  for (const size_t members : {3, 5}) {
    CAPTURE(members);
    ServingGroup group(1, members);
    group.start_clients();
    group.cut(0, 1);
    group.run_for(12s);
    CHECK(group.check_goal({0, 1, 2}) == "");
    CHECK(group.terms() == 1);
  }
}

TEST_CASE("partial failure: a member with priority 0 keeps the leadership that it took over for a cut link") {
  for (uint64_t seed = 1; seed <= sized(2, 8); ++seed) {
    CAPTURE(seed);
    ServingGroup group(seed, 3, {{2, 0}});
    group.start_clients();
    group.cut(0, 1);
    group.run_for(15s);
    CHECK(group.check_goal({0, 1, 2}) == "");
    CHECK(group.terms() == 1);
  }
}

TEST_CASE("partial failure: the leadership moves to a member to which all can forward lease renewals") {
  ServingGroup group(1);
  group.start_clients();
  group.block_dials(1, 0);
  std::set<size_t> successors = {2};
  SUBCASE("one follower cannot dial the leader") {}
  SUBCASE("no follower can") {
    group.block_dials(2, 0);
    successors = {1, 2};
  }
  SUBCASE("one follower can dial no member") {
    group.block_dials(1, 2);
    successors = {1};
  }
  group.run_for(15s);
  CHECK(group.check_goal({0, 1, 2}) == "");
  CHECK(successors.contains(group.cluster.leader()->number()));
  CHECK(group.terms() == 1);
}

TEST_CASE("partial failure: a priority does not bring the leadership back to a member that a voter cannot dial") {
  ServingGroup group(1, 3, {{0, 9}});
  group.block_dials(1, 0);
  group.run_for(80s);
  CHECK(group.cluster.leader() == &group[2]);
  CHECK(group.terms() == 1);
}

TEST_CASE("partial failure: a member that has just handed over takes over again to restore a link") {
  ServingGroup group(1, 3, {{2, 0}});
  group.start_clients();
  group.stall_log(0, 4s);
  group.run_for(8s);
  REQUIRE(group.cluster.leader() == &group[1]);
  group.cut(1, 2);
  std::set<size_t> serving = {0, 1, 2};
  SUBCASE("the new leader is sound") {}
  SUBCASE("its WAL stalls too") {
    group.stall_log(1);
    serving.erase(1);
  }
  group.run_for(12s);
  CHECK(group.check_goal(serving) == "");
  CHECK(group.terms() == 2);
}

TEST_CASE("partial failure: links move the leadership at most once a minute in the whole cluster") {
  ServingGroup group(1);
  group.cut(0, 1);
  group.run_for(5s);
  REQUIRE(group.cluster.leader() == &group[2]);
  group.cluster.network().heal();
  SUBCASE("under the new leader") {}
  SUBCASE("after a restart of the member that has moved it") {
    group[0].kill();
    group.cluster.start(group[0]);
    group.run_for(2s);
  }
  SUBCASE("under the member that was cut off") {
    group.run_for(2s);
    group.transfer_to(1);
  }
  group.run_for(1s);
  const uint64_t terms = group.terms();
  group.cut(1, 2);
  group.run_for(50s);
  CHECK(group.terms() == terms);
  group.run_for(10s);
  CHECK(group.cluster.leader() == &group[0]);
}

TEST_CASE("partial failure: a failed transfer for a link does not use up the minute") {
  ServingGroup group(1);
  group.start_clients();
  group.cut(0, 1);
  group.run_for(1500ms);
  group.stall_log(2, 2500ms);
  group.run_for(15s);
  CHECK(group.cluster.leader() == &group[2]);
}

TEST_CASE("partial failure: a cut link is cured although another member loses packets") {
  for (uint64_t seed = 1; seed <= sized(1, 5); ++seed) {
    ServingGroup group(seed, 5);
    group.cluster.network().set_packet_loss(group[4].id(), 20);
    group.cut(0, 1);
    group.run_for(kServiceGapMax);
    CHECK(group.terms() == 1);
  }
}

TEST_CASE("partial failure: a member that loses packets to and from all moves nothing") {
  for (uint64_t seed = 1; seed <= sized(2, 10); ++seed) {
    CAPTURE(seed);
    ServingGroup group(seed, 5);
    group.cluster.network().set_packet_loss(group[1].id(), 50);
    group.run_for(75s);
    CHECK(group.terms() == 0);
  }
}

TEST_CASE("partial failure: with --plain-raft a link moves nothing, and a stuck leader still yields") {
  size_t configured = 0, plain = 0;
  SUBCASE("on the leader") {}
  SUBCASE("on the only possible successor") { plain = 2; }
  ServingGroup group(1, 3, {}, [&](cluster::Config& config) { config.plain_raft = configured++ == plain; });
  group.start_clients();
  group.cut(0, 1);
  group.run_for(10s);
  CHECK(group.terms() == 0);
  group.stall_log(0);
  group.run_for(8s);
  CHECK(group.check_goal({2}) == "");
  CHECK(group.terms() == 1);
}

// --- false alarms ---

TEST_CASE("partial failure: the leader stays if no other member would do better") {
  ServingGroup group(1);
  group.start_clients();
  base::Rng& rng = group.cluster.world().rng();
  const auto slow = [&rng] { return 2500ms + std::chrono::milliseconds(rng.below(500)); };
  SUBCASE("all WALs are slow") {
    for (const size_t number : {0, 1, 2}) group[number].disk_worker().set_cost(slow);
  }
  SUBCASE("all WALs stall, and the leader's recovers a second later") {
    for (const size_t number : {0, 1, 2}) group.stall_log(number, number == 0 ? 5s : 4s);
  }
  SUBCASE("the leader's WAL is slow") { group.slow_log(0, 1500ms); }
  SUBCASE("the link between the followers is cut") { group.cut(1, 2); }
  SUBCASE("no member can be dialed by all") {
    for (const size_t number : {0, 1, 2}) group.block_dials((number + 1) % 3, number);
  }
  SUBCASE("a follower hangs") { group[1].pause(); }
  SUBCASE("a follower restarts again and again") {
    for (int i = 0; i < 6; ++i) {
      group[1].kill();
      group.run_for(2s + i * 230ms);
      group.cluster.start(group[1]);
      group.run_for(500ms);
    }
  }
  group.run_for(15s);
  CHECK(group.terms() == 0);
  CHECK(group.cluster.leader() == &group[0]);
}

TEST_CASE("partial failure: the leader stays if all stores are slow") {
  for (uint64_t seed = 1; seed <= sized(4, 30); ++seed) {
    CAPTURE(seed);
    ServingGroup group(seed);
    group.start_clients();
    base::Rng& rng = group.cluster.world().rng();
    const auto slow = [&rng] { return 2500ms + std::chrono::milliseconds(rng.below(500)); };
    for (const size_t number : {0, 1, 2}) group[number].commit_worker().set_cost(slow);
    group.write_bulk(1);
    group.run_for(15s);
    CHECK(group.terms() == 0);
    CHECK(group.cluster.leader() == &group[0]);
  }
}

TEST_CASE("partial failure: an idle leader with a slow disk does not keep testing its followers") {
  ServingGroup group(1);
  for (const size_t number : {0, 1, 2}) group.slow_log(number, 2500ms);
  etcdserverpb::PutRequest put;
  put.set_key("key");
  REQUIRE(group.propose(wire::Op::kPut, put).empty());
  const base::Index last = group[0].node().components().driver.log().last_index();
  group.run_for(20s);
  CHECK((group[0].node().components().driver.log().last_index() == last));
}

// --- reports ---

// The findings of doctor and the console, as "check member".
std::set<std::string> findings_at(ServingGroup& group, size_t number) {
  std::optional<std::set<std::string>> found;
  group.cluster.at_once(group[number], [&found](member::Node& node) {
    member::collect_states(node.components(), false, [&found, &node](std::vector<browsepb::MemberState> states) {
      const browsepb::MembersResponse report = member::make_members_response(node.components(), std::move(states));
      found.emplace();
      for (const browsepb::Finding& one : report.health().findings()) found->insert(one.check() + " " + one.where());
    });
  });
  REQUIRE(group.cluster.world().run_while_not(5s, [&found] { return found.has_value(); }));
  return *found;
}

TEST_CASE("partial failure: the health report names a member whose probes fail") {
  ServingGroup group(1);
  group.start_clients();
  std::string expected = "disk_stalled m1";
  SUBCASE("its store hangs") { group.stall_store(1); }
  SUBCASE("it gets no entries") {
    group.cluster.network().set_loss([to = group[1].id()](const raft::Message& message) {
      return message.to == to && message.type == raft::MessageType::kApp;
    });
    expected = "lagging m1";
  }
  group.run_for(27s);
  const std::set<std::string> findings = findings_at(group, 2);
  CHECK(findings.contains(expected));
  CHECK(group[1].node().components().fitness.condition().disk_stalled() == (expected == "disk_stalled m1"));
  for (const char* sound : {"lagging m0", "lagging m2", "disk_stalled m0", "disk_stalled m2"}) CHECK(!findings.contains(sound));
}

}  // namespace
}  // namespace sim
