// Chooses the next step of `member replace`, `member retire` and `member add --learner --promote` from the cluster's current
// state alone. An interrupted command therefore resumes when it is run again. Pure.
//
//   the old member is fit and has other peer URLs   add a learner, wait, promote it, remove the old member
//   otherwise                                       remove the old member, add a learner, wait, promote it
//
// The first order never lowers the number of failures that the cluster tolerates. The second is needed because peer URLs are
// unique, and because etcd adds no member to a cluster of three while one is down.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "browse.pb.h"

namespace ctl {

struct MemberGoal {
  uint64_t old_id = 0;                 // the member to remove; 0: none
  std::string name;                    // of the new member
  std::vector<std::string> peer_urls;  // of the new member; empty: none is added
};

enum class MemberStep { kRemoveOld, kAddLearner, kWaitForNew, kPromote, kDone };

// Null if there is none.
const browsepb::MemberFitness* old_member(const browsepb::FitnessResponse& cluster, const MemberGoal& goal);
const browsepb::MemberFitness* new_member(const browsepb::FitnessResponse& cluster, const MemberGoal& goal);

// The id of the member that `text` names for a replacement; 0 if an earlier run has removed it. `goal.old_id` is ignored.
// Errors: kNotFound, and kInvalidArgument for an ambiguous name.
base::Result<uint64_t> find_replaced(const browsepb::FitnessResponse& cluster, std::string_view text, const MemberGoal& goal);

// kInvalidArgument: the new member's name or peer URLs belong to an unrelated member.
base::Status check_goal(const browsepb::FitnessResponse& cluster, const MemberGoal& goal);

// kAborted: the next step is not safe now.
base::Result<MemberStep> next_step(const browsepb::FitnessResponse& cluster, const MemberGoal& goal);

}  // namespace ctl
