// Starts elections earlier than Raft's election timeout would: at the start of a member, in a new cluster, and when the
// leader's process has died. Owner: core loop.
#pragma once

#include <chrono>
#include <functional>

#include "base/clock.h"
#include "base/ids.h"
#include "base/rng.h"
#include "cluster/config.h"
#include "member/consensus.h"
#include "member/environment.h"
#include "raft/raft.h"

namespace member {

// A follower that sees its leader's process die starts a pre-vote after a random wait in this range, to avoid split votes.
inline constexpr auto kDeadLeaderWaitMin = std::chrono::milliseconds(5), kDeadLeaderWaitMax = std::chrono::milliseconds(60);
// A starting member waits this long for a peer connection. It then advances its election timer until this many ticks are left.
inline constexpr auto kFastStartWait = std::chrono::seconds(5);
inline constexpr uint32_t kFastStartTicksLeft = 2;
// The first election of a new cluster: how often a member polls for a quorum, and how often it repeats its pre-vote.
inline constexpr auto kFirstElectionPoll = std::chrono::milliseconds(5), kFirstElectionRetry = std::chrono::milliseconds(400);

class Elections {
 public:
  struct Parts {
    const cluster::Config& config;
    const Environment& environment;
    const Consensus& consensus;
    raft::Raft& raft;
    const base::NodeId& leader;  // as of the last turn
    // Raft may have output.
    std::function<void()> wake;
  };

  explicit Elections(Parts parts);

  // The transport has started. `founding`: the cluster has never had a leader.
  void start(bool founding);
  // The process of another member has ended.
  void on_gone(base::NodeId id);
  // Parts::leader has changed.
  void on_leader_change();
  // No leader is known, and none is expected from an election that has just begun.
  bool is_leaderless() const;

 private:
  base::Duration election_timeout() const { return std::chrono::milliseconds(parts_.config.election_ms); }
  bool awaits_election_after(base::Term term) const;
  void fast_start(base::Instant deadline, base::Term term);
  void start_first_election(base::Instant deadline, base::Term term);
  void campaign_after_leader_exit(base::NodeId dead_leader, base::Term term);

  const Parts parts_;
  const base::NodeId self_;
  base::Rng rng_;
  base::Instant leader_expected_until_{};
};

}  // namespace member
