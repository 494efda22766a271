// What the core reports through Options::on_event, since it has no logger or metrics of its own.
#pragma once

#include <variant>

#include "raft/types.h"

namespace raft {

enum class Role { kFollower, kPreCandidate, kCandidate, kLeader };

// Raft reports this at construction, at each change of role or term, and at each new round of an election.
struct RoleChanged {
  Role role;
  Term term;
};

// Raft reports this once per campaign, before RoleChanged.
struct ElectionStarted {
  Term term;  // before the campaign
};

// The leader is about to step down, because no quorum has responded.
struct QuorumLost {};

// Raft reports this at construction, in apply_change(), and when it has installed a snapshot.
struct MembershipChanged {
  ConfState members;
};

// A follower lacks entries that it had acknowledged. The leader sends them again (wire-and-disk 4.7).
struct FollowerLostEntries {
  NodeId id;
  Index acknowledged;
};

// --- fatal events ---
// The owner stops the process. If the callback returns, the message changes neither log nor commit index, and gets no answer.

// This member has lost entries that it had acknowledged (wire-and-disk 4.5).
struct CommitBeyondLog {
  Index commit;
  Index last;
};

// An append contradicts a committed entry (wire-and-disk 4.6).
struct HistoryConflict {
  NodeId leader;
  EntryId theirs;
  Index commit;
};

using Event = std::variant<RoleChanged, ElectionStarted, QuorumLost, MembershipChanged, FollowerLostEntries, CommitBeyondLog,
                           HistoryConflict>;

}  // namespace raft
