#include "member/replication/elections.h"

#include <algorithm>
#include <vector>

#include "base/bytes.h"
#include "base/log.h"
#include "peer/transport.h"
#include "raft/raw_node.h"

namespace member {

using base::NodeId;
using base::Term;

Elections::Elections(Parts parts)
    : parts_(std::move(parts)), self_(parts_.raw_node.raft().id()), rng_(parts_.environment.seed ^ 0x70656572) {}

void Elections::start(bool founding) {
  if (!parts_.config.initial_election_tick_advance) return;
  const base::Instant deadline = parts_.environment.loop.clock().now() + kFastStartWait;
  fast_start(deadline);
  if (founding) start_first_election(deadline, std::nullopt);
}

// etcd's tick advance: a member that is connected to a peer need not wait a whole election timeout for a leader.
void Elections::fast_start(base::Instant deadline) {
  if (parts_.leader != base::kNoNode) return;
  const size_t active = parts_.environment.peers->active_peers();
  if (active > 0) {
    const uint32_t ticks = parts_.config.election_ticks();
    base::log::info("initialized peer connections; fast-forwarding election ticks",
                    {{"local-member-id", base::hex(self_.value())},
                     {"forward-ticks", ticks - std::min(ticks, kFastStartTicksLeft)},
                     {"active-remote-members", active}});
    for (uint32_t i = kFastStartTicksLeft; i < ticks; ++i) parts_.raw_node.tick();
    return parts_.wake();
  }
  if (parts_.environment.loop.clock().now() >= deadline) return;
  parts_.environment.loop.after(std::chrono::milliseconds(parts_.config.heartbeat_ms),
                                [this, deadline] { fast_start(deadline); });
}

// A new cluster has no leader to wait for. A member campaigns as soon as it is connected to a quorum. Lower ids go first, so
// that the votes are not split.
void Elections::start_first_election(base::Instant deadline, std::optional<base::Instant> quorum_since) {
  const base::Instant now = parts_.environment.loop.clock().now();
  const std::vector<NodeId>& voters = parts_.conf_state.voters;
  const bool alone = voters.size() == 1 && voters[0] == self_;  // The driver campaigns at once in that case.
  if (parts_.leader != base::kNoNode || alone || now >= deadline || parts_.consensus.stopping()) return;
  const auto lower_ids = std::count_if(voters.begin(), voters.end(), [this](NodeId voter) { return voter < self_; });
  base::Duration wait = kFirstElectionPoll;
  if (voters.empty() || parts_.environment.peers->active_peers() + 1 <= voters.size() / 2) {
    quorum_since.reset();
  } else if (!quorum_since) {
    quorum_since = now + lower_ids * kFirstElectionStagger;
  }
  if (quorum_since && now >= *quorum_since) {
    parts_.raw_node.campaign();
    parts_.wake();
    wait = kFirstElectionRetry + lower_ids * kFirstElectionStagger;
  }
  parts_.environment.loop.after(wait, [this, deadline, quorum_since] { start_first_election(deadline, quorum_since); });
}

// The leader lease protects a slow leader from elections; a dead one needs no protection. A mistake is harmless, because
// members that still receive heartbeats ignore a pre-vote.
void Elections::on_gone(NodeId id) {
  if (id != parts_.leader || !parts_.config.pre_vote || parts_.raw_node.raft().role() != raft::Role::kFollower) return;
  if (!parts_.raw_node.forget_leader().ok()) return;
  parts_.wake();
  // A Go follower notices nothing for up to two election timeouts, and its clients get no error in that time.
  leader_expected_until_ = parts_.environment.loop.clock().now() + 2 * election_timeout();
  const auto range = static_cast<uint64_t>(base::Duration(kDeadLeaderWaitMax - kDeadLeaderWaitMin).count());
  const base::Duration wait = kDeadLeaderWaitMin + base::Duration(rng_.below(range));
  parts_.environment.loop.after(wait,
                                [this, id, term = parts_.raw_node.raft().term()] { campaign_after_leader_exit(id, term); });
}

// Half an election timeout covers the votes and their syncs.
void Elections::on_leader_change() {
  const base::Instant votes_due = parts_.environment.loop.clock().now() + election_timeout() / 2;
  leader_expected_until_ = parts_.leader == base::kNoNode ? std::max(leader_expected_until_, votes_due) : base::Instant{};
}

bool Elections::is_leaderless() const {
  return parts_.leader == base::kNoNode && parts_.environment.loop.clock().now() >= leader_expected_until_;
}

void Elections::campaign_after_leader_exit(NodeId dead_leader, Term term) {
  const raft::Raft& raft = parts_.raw_node.raft();
  if (raft.leader() != base::kNoNode || raft.role() != raft::Role::kFollower || raft.term() != term) return;
  base::log::info("the leader's process has exited; starting a pre-vote immediately",
                  {{"local-member-id", base::hex(self_.value())}, {"leader", base::hex(dead_leader.value())}});
  parts_.raw_node.campaign();
  parts_.wake();
}

}  // namespace member
