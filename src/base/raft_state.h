// Plain structs shared by Raft, the WAL and the peer messages.
#pragma once

#include <vector>

#include "base/ids.h"

namespace base {

// The membership as of a log entry (raftpb.ConfState).
struct ConfState {
  std::vector<NodeId> voters;
  std::vector<NodeId> learners;
  std::vector<NodeId> voters_outgoing;  // the previous voters, in a joint configuration
  std::vector<NodeId> learners_next;    // outgoing voters that become learners
  bool auto_leave = false;

  friend bool operator==(const ConfState&, const ConfState&) = default;
};

// What must survive a crash besides the log (raftpb.HardState).
struct HardState {
  Term term;
  NodeId vote;
  Index commit;

  bool empty() const { return *this == HardState{}; }
  friend bool operator==(const HardState&, const HardState&) = default;
};

}  // namespace base
