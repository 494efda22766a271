// A member whose state is altered behind the log's back, in virtual time.
#include <doctest/doctest.h>

#include "member/errors.h"
#include "member/leases.h"
#include "sim/harness/three.h"

namespace sim {
namespace {

using Divergence = member::DivergenceState::Kind;

constexpr base::Duration kDetectedWithin = std::chrono::seconds(10);

// Grants a lease on this member alone, and appends an entry. Returns the entry's index.
base::Index diverge(Three& group, Machine& machine) {
  etcdserverpb::LeaseGrantRequest grant;
  grant.set_id(99);
  grant.set_ttl(1000);
  group.at(machine,
           [&grant](member::Node& node) { REQUIRE(node.components().leases.grant(grant.SerializeAsString()).status.ok()); });
  etcdserverpb::PutRequest put;
  put.set_key("key");
  REQUIRE(group.propose(wire::Op::kPut, put).empty());
  return group.cluster.leader()->node().requests().applied_index();
}

Divergence divergence_of(Machine& machine) { return machine.node().components().divergence.state().kind; }

TEST_CASE("divergence: a leader that differs finds the entry, stops serving and hands over") {
  Three group;
  Machine& altered = *group.cluster.leader();
  const base::Index index = diverge(group, altered);
  REQUIRE(
      group.cluster.world().run_while_not(kDetectedWithin, [&] { return divergence_of(altered) == Divergence::kDiverged; }));
  CHECK(altered.node().components().divergence.state().index.value() == index.value());
  CHECK_FALSE(altered.node().components().health.serving());
  group.cluster.world().run_for(kDetectedWithin);
  CHECK(group.cluster.leader() != &altered);
  for (Machine* other : group.others(altered)) CHECK((divergence_of(*other) == Divergence::kNone));
}

TEST_CASE("divergence: without a majority both sides keep serving, until the third member decides") {
  Three group;
  Machine& healthy = *group.cluster.leader();
  Machine &altered = *group.others(healthy)[0], &absent = *group.others(healthy)[1];
  absent.kill();
  (void)diverge(group, altered);
  group.cluster.world().run_for(kDetectedWithin);
  for (Machine* machine : {&healthy, &altered}) {
    CHECK((divergence_of(*machine) == Divergence::kDisputed));
    CHECK(machine->node().components().health.serving());
  }
  group.cluster.start(absent);
  CHECK(group.cluster.world().run_while_not(kDetectedWithin, [&] { return divergence_of(altered) == Divergence::kDiverged; }));
  CHECK(group.cluster.world().run_while_not(3 * kDetectedWithin, [&] { return divergence_of(healthy) == Divergence::kNone; }));
}

TEST_CASE("leases: a member that does not lead refuses a forwarded renewal without waiting for a quorum") {
  Three group;
  Machine& alone = group.follower();
  group.leave_alone(alone);
  std::optional<base::Status> answer;
  group.at(alone, [&answer](member::Node& node) {
    node.components().leases.renew_here(base::LeaseId(5),
                                        [&answer](const base::Result<int64_t>& ttl) { answer = ttl.status(); });
  });
  CHECK((answer == member::errors::not_primary()));
}

}  // namespace
}  // namespace sim
