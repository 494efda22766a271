// Decides whether the leader stays, or which voter takes over. Pure; leader_placement.h gathers the facts and acts.
// leadership.md has the rules and their reasons.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>

#include "base/ids.h"
#include "cluster/config.h"

namespace member {

// Why a member should not lead.
enum class Handicap { kNone, kStalledLog, kBlockedStore, kFailedHealth, kUnreadableStore, kFullDisk };

constexpr bool is_stuck(Handicap handicap) { return handicap == Handicap::kStalledLog || handicap == Handicap::kBlockedStore; }

// A voter's latest response to the question whether it can take over.
struct Offer {
  bool is_willing = false;
  bool has_handed_over = false;  // within the last minute
  bool knows_link_move = false;  // within the last minute
  // The voters that failed its series of requests, in this offer and in the one before. Absent: it cannot tell, like Go etcd.
  std::optional<std::set<base::NodeId>> unreached, unreached_before;
  std::set<base::NodeId> disconnected;  // those that did not answer at all, or with which it has no stream
};

struct VoterFacts {
  bool responds = false;        // in Raft, within half an election timeout
  bool is_cut = false;          // it has not for two election timeouts, and fails the leader's requests too
  bool may_be_running = false;  // it did not refuse the last of those
  bool does_not_dial = false;   // it has responded for an election timeout without a stream to the leader's peer port
  bool has_synced = false;      // since the leader's handicap began; if that is stuck, two election timeouts ago
  bool has_slow_store = false;  // its writes take an election timeout, and half as long as the leader has waited for its own
  bool has_caught_up = false;
  base::Index match;
  bool is_paused = false;    // a transfer to it has failed recently
  bool is_excluded = false;  // it is unsound, or no message can be sent to it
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
  bool may_move_for_links = true;
  bool may_fall_silent = true;
  std::map<base::NodeId, VoterFacts> voters;  // including this member and the leader
};

struct LeaderChoice {
  enum class Reason { kHandicap, kHandicapWithUnknownLinks, kLink, kPriority };
  base::NodeId successor;
  Reason reason;
};

// Nothing: the leader stays. A follower chooses only itself, for its priority.
std::optional<LeaderChoice> choose_leader(const LeadershipFacts& facts);
// For a leader that stops or is removed. kNoNode: all other voters are excluded.
base::NodeId choose_successor(const LeadershipFacts& facts);

}  // namespace member
