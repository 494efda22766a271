// Decides from a survey of the members (fitness_check.h) whether the cluster keeps its quorum through an operation. The server
// and etcdctl share these rules. Only fit voters count, and only if one of them, the possible leader, is connected to the
// rest. Pure.
#pragma once

#include <cstdint>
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

// The output of `etcdctl member can-stop -w json` and of the HTTP page.
std::string can_stop_json(const etcdserverpb::Member& member, const QuorumVerdict& verdict);
// The same if there is no verdict, which means no.
std::string cannot_stop_json(std::string_view reason);

}  // namespace member
