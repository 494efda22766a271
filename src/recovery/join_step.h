// The next membership change for a member that asks to join. Pure. Nothing is remembered between steps: each one makes at
// most one change, which follows from the member list, so the sequence resumes after any kill or leader change.
//
//   wait for room for a learner  ->  remove the predecessor, if there is one  ->  add the new id as a learner
#pragma once

#include <map>
#include <set>
#include <string>

#include "cluster/membership.h"

namespace recovery {

struct AdmissionFacts {
  const std::map<base::NodeId, cluster::Member>& members;  // confirmed by a quorum after the request arrived
  const std::set<base::NodeId>& removed;
  size_t learners_max = 0;
  base::NodeId unresponsive;  // a member that was asked and is neither connected nor answering
};

struct AdmissionStep {
  enum class Kind { kDone, kRemove, kAddLearner, kRefuse };
  Kind kind = Kind::kRefuse;
  base::NodeId predecessor;  // kRemove
  std::string refusal;
};

// The member that `joiner` may replace: the one at its address, or else the one with its name. Null if there is none.
const cluster::Member* find_predecessor(const std::map<base::NodeId, cluster::Member>& members, const cluster::Member& joiner);

// Whether one member has all of the joiner's peer URLs. One more URL would be enough to receive the data.
bool is_listed_address(const std::map<base::NodeId, cluster::Member>& members, const cluster::Member& joiner);

// REQUIRES: `joiner` has answered at its own peer URLs.
AdmissionStep next_admission_step(const AdmissionFacts& facts, const cluster::Member& joiner);

}  // namespace recovery
