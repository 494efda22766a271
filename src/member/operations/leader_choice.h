// Decides whether the leader stays, or the leadership is transferred to one voter. Pure; leader_placement.h gathers the facts
// and acts. In the order of precedence, the leadership moves
//   1. from a leader with a handicap, to a voter that has synced an entry since then and can be elected. If that voter
//      cannot report its links, a stuck leader falls silent instead, and the voter's pre-vote tests them;
//   2. from a leader that cannot reach a running voter, to one that reaches that voter and all that the leader does;
//   3. from a leader that a voter cannot dial, to one that all can dial, because lease renewals are forwarded that way;
//   4. to a fit voter with a strictly higher priority that lacks none of the leader's links.
//
// Invariants: slowness alone moves nothing, and neither does a member that is down. Without a successor the leader stays, since
// it may still serve reads and renewals. A stuck leader is not counted on to vote. A voter that has recently handed over takes
// over only if it has a link that the leader lacks.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>

#include "base/ids.h"
#include "cluster/config.h"

namespace member {

// Why a member should not lead. With the first two it is stuck.
enum class Handicap { kNone, kStalledLog, kBlockedStore, kFailedHealth, kUnreadableStore, kFullDisk };

// A voter's response to the question whether it can take over. The question was sent after the leader's trouble began.
struct Offer {
  bool is_willing = false;
  bool has_handed_over = false;  // recently
  // The members that did not answer a request which it sent after the question. Absent: it is Go etcd or an older release.
  std::optional<std::set<base::NodeId>> unreached;
  // Members that answered it, and then did not answer the leader.
  std::set<base::NodeId> gained;
  // Without `unreached`: members that the leader does not hear, but that did not refuse its connection afterwards.
  std::set<base::NodeId> possibly_reached;
};

struct VoterFacts {
  // From the leader's Raft state.
  bool responds = false;    // within half an election timeout
  bool is_silent = false;   // for two election timeouts
  bool has_synced = false;  // an entry that the leader appended after its handicap began
  base::Index match;
  bool does_not_dial = false;  // it has responded for an election timeout without a stream to the leader's peer port

  bool is_paused = false;  // a transfer to it has failed recently
  std::optional<Offer> offer;

  // From the periodic checks, which run while priorities are in use.
  uint32_t priority = cluster::kDefaultLeaderPriority;
  bool ignores_priorities = false;  // it is fit, and is Go etcd
  bool is_proven = false;           // it has been fit for long enough under this leader, and its check is not late
  bool is_being_checked = false;
  bool lacks_links = false;  // that the leader has
};

struct LeadershipFacts {
  base::NodeId self, leader;
  // This member's.
  Handicap handicap = Handicap::kNone;
  uint32_t priority = cluster::kDefaultLeaderPriority;
  std::map<base::NodeId, VoterFacts> voters;  // including this member and the leader
};

struct LeaderChoice {
  enum class Reason { kHandicap, kHandicapWithUnknownLinks, kCutLink, kBlockedDials, kPriority };
  base::NodeId successor;
  Reason reason;
};

// Nothing: the leader stays. A follower chooses only itself, for its priority.
std::optional<LeaderChoice> choose_leader(const LeadershipFacts& facts);

}  // namespace member
