// Starts elections earlier than Raft's election timeout would: at the start of a member, in a new cluster, and when the
// leader's process has died. Owner: core loop.
#pragma once

#include <chrono>
#include <optional>

#include "base/clock.h"
#include "base/ids.h"
#include "base/raft_state.h"
#include "base/rng.h"
#include "cluster/config.h"
#include "member/environment.h"

namespace raft {
class RawNode;
}

namespace member {

// A follower that sees its leader's process die starts a pre-vote after a random wait in this range, to avoid split votes.
inline constexpr auto kDeadLeaderWaitMin = std::chrono::milliseconds(5), kDeadLeaderWaitMax = std::chrono::milliseconds(60);
// A starting member waits this long for a peer connection. It then advances its election timer until this many ticks are left.
inline constexpr auto kFastStartWait = std::chrono::seconds(5);
inline constexpr uint32_t kFastStartTicksLeft = 2;
// The first election of a new cluster: how often a member polls for a quorum, the stagger between members, the retry interval.
inline constexpr auto kFirstElectionPoll = std::chrono::milliseconds(5), kFirstElectionStagger = std::chrono::milliseconds(100);
inline constexpr auto kFirstElectionRetry = std::chrono::milliseconds(400);

class Elections {
 public:
  class Owner {
   public:
    virtual base::NodeId leader() const = 0;
    virtual const base::ConfState& conf_state() const = 0;
    virtual bool stopping() const = 0;
    // Raft may have output.
    virtual void wake() = 0;

   protected:
    ~Owner() = default;
  };

  Elections(const cluster::Config& config, const Environment& environment, raft::RawNode& raft, Owner& owner);

  // The transport has started. `founding`: the cluster has never had a leader.
  void start(bool founding);
  // The process of another member has ended.
  void on_gone(base::NodeId id);

 private:
  void fast_start(base::Instant deadline);
  void start_first_election(base::Instant deadline, std::optional<base::Instant> quorum_since);
  void campaign_after_leader_exit(base::NodeId dead_leader, base::Term term);

  const cluster::Config& config_;
  const Environment& environment_;
  raft::RawNode& raft_;
  Owner& owner_;
  const base::NodeId self_;
  base::Rng rng_;
};

}  // namespace member
