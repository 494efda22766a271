// Voters, learners and quorums (thesis 4.1, wire-and-disk 4.9). The membership changes by one member at a time, so the fields
// that ConfState has for joint configurations are unused.
#pragma once

#include <cstddef>

#include "base/status.h"
#include "raft/types.h"

namespace raft {

bool is_voter(const ConfState& members, NodeId id);
// Both voters and learners are members.
bool is_member(const ConfState& members, NodeId id);
// Returns the voters and the learners, each in order of id.
ConfState sorted(const ConfState& members);

// Returns the sorted membership after the change. kAddNode promotes a learner, and kAddLearnerNode demotes a voter. Nothing
// changes for node_id 0 (the state machine refused the change), for kUpdateNode, or if the change holds already.
// It fails if the type is unknown, or if the change leaves no voter.
base::Result<ConfState> changed(const ConfState& members, const ConfChange& change);

size_t quorum_size(const ConfState& members);

// Returns whether counts(NodeId) holds for a majority of the voters. Without voters there is no quorum.
template <class F>
bool is_quorum(const ConfState& members, F counts) {
  size_t count = 0;
  for (const NodeId voter : members.voters) {
    if (counts(voter)) ++count;
  }
  return count >= quorum_size(members);
}

}  // namespace raft
