#include "raft/membership.h"

#include <algorithm>
#include <vector>

namespace raft {

bool is_voter(const ConfState& members, NodeId id) { return std::ranges::count(members.voters, id) > 0; }

bool is_member(const ConfState& members, NodeId id) {
  return is_voter(members, id) || std::ranges::count(members.learners, id) > 0;
}

ConfState sorted(const ConfState& members) {
  ConfState result{.voters = members.voters, .learners = members.learners};
  std::ranges::sort(result.voters);
  std::ranges::sort(result.learners);
  return result;
}

base::Result<ConfState> changed(const ConfState& members, const ConfChange& change) {
  if (change.node_id == kNoNode || change.type == ConfChangeType::kUpdateNode) return sorted(members);
  ConfState result = members;
  std::erase(result.voters, change.node_id);
  std::erase(result.learners, change.node_id);
  if (change.type == ConfChangeType::kAddNode) {
    result.voters.push_back(change.node_id);
  } else if (change.type == ConfChangeType::kAddLearnerNode) {
    result.learners.push_back(change.node_id);
  } else if (change.type != ConfChangeType::kRemoveNode) {
    return base::Status(base::Code::kInvalidArgument, "raft: unknown type of membership change");
  }
  if (result.voters.empty() && result != members) {
    return base::Status(base::Code::kFailedPrecondition, "raft: the membership change leaves no voter");
  }
  return sorted(result);
}

// Any two majorities share a voter, also those of two memberships that differ by one voter (thesis 4.1).
size_t quorum_size(const ConfState& members) { return members.voters.size() / 2 + 1; }

}  // namespace raft
