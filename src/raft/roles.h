// The state that exists only in one role; it is private to Raft. Each change of role or term replaces it as a whole, so no
// acknowledgement, vote, read or promise outlives the role and term that it belongs to.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "raft/cursor.h"
#include "raft/interface.h"

namespace raft::roles {

inline constexpr size_t kWaitingReadsMax = 65536;

struct Read {
  NodeId asker;
  std::string context;
  Index index;
  uint64_t round = 0;        // the leader's first heartbeat round after the read's arrival
  bool is_answered = false;  // The asker has a response with a promise, and waits for that commit itself.
};

struct Follower {
  NodeId leader;
  Index matched;   // Our log is known to equal the leader's up to here, saved or not.
  Index promised;  // the highest promise received
  bool owes_vote = false;
  bool owes_acknowledgement = false;    // It remains owed until it has covered `matched`.
  Index acknowledge_above;              // A save that passes this index is worth a partial acknowledgement.
  std::vector<Read> uncommitted_reads;  // answered with a promise; by index
};

enum class Round { kPreVote, kVote, kTransferVote };

struct Candidate {
  Round round = Round::kPreVote;
  bool has_asked = false;
  std::vector<NodeId> granted;
  std::vector<NodeId> rejected;
  // In a pre-vote that follows an undecided round of real votes: the votes of that round, which a slow voter may still join.
  std::vector<NodeId> earlier_votes;
};

// What a leader knows of another member.
struct Peer {
  NodeId id;
  Cursor cursor;
  uint64_t echoed_round = 0;
  uint64_t level_round = 0;  // When it echoed this round, it had saved nothing beyond the leader's commit index.
  uint64_t silent_ticks = kNoLimit;
  bool passes_quorum_check = false;
  bool has_fresh_response = false;  // It has responded since the last turn that served it.
};

struct Transfer {
  NodeId successor;
  uint64_t ticks_left = 0;
  bool is_timeout_sent = false;
};

// A read passes through these queues in order, and skips those that it does not need.
struct LeaderReads {
  std::vector<Read> arrived;      // They have no index yet.
  std::vector<Read> unconfirmed;  // by round
  std::vector<Read> uncommitted;  // by index, and also by round
  uint64_t round = 0;             // the last heartbeat round sent

  size_t count() const { return arrived.size() + unconfirmed.size() + uncommitted.size(); }
};

struct LeaderPromises {
  Index given;
  std::vector<Index> awaited;  // the last index of each uncommitted proposal of another voter, ascending
  Index vetted;                // A promise may cover the uncommitted entries up to here.
  Index refused;               // A promise may not cover this entry.
};

struct Leader {
  std::vector<Peer> peers;  // the other members, by id
  Index term_start;         // the first entry of this term
  Index change_barrier;     // The next membership change requires that this index is applied.
  uint64_t unapplied_bytes = 0;
  uint32_t ticks_since_quorum_check = 0;
  bool is_heartbeat_due = false;
  std::optional<Transfer> transfer;
  LeaderReads reads;
  LeaderPromises promises;

  // Returns null for the leader itself and for non-members.
  Peer* peer(NodeId id) {
    for (Peer& other : peers) {
      if (other.id == id) return &other;
    }
    return nullptr;
  }
};

}  // namespace raft::roles
