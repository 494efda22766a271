// The rules of availability: whether a member can be counted on, and whether the cluster keeps its quorum through an operation
// or a failure. can-stop, the membership commands, the leader priority, `/readyz?peers` and the health model all use them.
// Pure.
//
// Invariants:
//   - Only fit voters count, and only if one of them, the possible leader, is linked with the rest.
//   - A link counts only if neither end reports it missing.
//   - If the cluster tolerates a failure, then each member can stop.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "browse.pb.h"

namespace member {

// The members that `text` names: by id in hex, or else by name or peer URL. Names need not be unique.
std::vector<const browsepb::MemberFitness*> members_named(const browsepb::FitnessResponse& cluster, std::string_view text);
// Errors: kNotFound; kInvalidArgument if several members have that name.
base::Result<const browsepb::MemberFitness*> member_named(const browsepb::FitnessResponse& cluster, std::string_view text);
// Its name, or its id if it has none.
std::string display_name(const etcdserverpb::Member& member);

// Sets `problem` and `unsound`.
browsepb::MemberFitness judge_fitness(const browsepb::Condition& condition, bool has_caught_up);

struct QuorumVerdict {
  size_t voters = 0;      // after the operation
  size_t available = 0;   // of those
  std::string obstacles;  // why the other voters do not count

  size_t quorum() const { return voters / 2 + 1; }
  bool safe() const { return available >= quorum(); }
  std::string reason() const;
};

QuorumVerdict judge_stop(const browsepb::FitnessResponse& cluster, uint64_t id);
QuorumVerdict judge_removal(const browsepb::FitnessResponse& cluster, uint64_t id);
QuorumVerdict judge_promotion(const browsepb::FitnessResponse& cluster, uint64_t id);

struct Resilience {
  int voters = 0, available = 0;
  // How many voters may fail, whichever they are; -1: there is no quorum now. With several missing links it may be too low.
  int failures_tolerated = -1;
};
Resilience judge_resilience(const browsepb::FitnessResponse& cluster);

// Ok if the member `id` is fit and each running voter is linked with it and is among the `dialers`, which have opened a
// connection to it. A voter runs if it responded or any member is linked with it. Otherwise kUnavailable, with names only.
base::Status judge_joining(const browsepb::FitnessResponse& cluster, uint64_t id, const std::set<uint64_t>& dialers);

// The output of `etcdctl member can-stop -w json` and of the HTTP page.
std::string can_stop_json(const etcdserverpb::Member& member, const QuorumVerdict& verdict);
// The same if there is no verdict, which means no.
std::string cannot_stop_json(std::string_view reason);

}  // namespace member
