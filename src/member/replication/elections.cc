#include "member/replication/elections.h"

#include <algorithm>
#include <vector>

#include "base/bytes.h"
#include "base/log.h"
#include "peer/transport.h"

namespace member {

using base::NodeId;
using base::Term;

Elections::Elections(Parts parts)
    : parts_(std::move(parts)), self_(parts_.raft.id()), rng_(parts_.environment.seed ^ 0x70656572) {}

void Elections::start(bool founding) {
  if (!parts_.config.initial_election_tick_advance) return;
  const base::Instant deadline = parts_.environment.loop.clock().now() + kFastStartWait;
  const Term term = parts_.raft.term();
  fast_start(deadline, term);
  if (founding) start_first_election(deadline, term);
}

// No leader is known during an election or a leadership transfer either, and a campaign at that moment would depose the winner.
bool Elections::awaits_election_after(Term term) const {
  return parts_.raft.leader() == base::kNoNode && parts_.raft.term() == term;
}

// etcd's tick advance: a member that is connected to a peer need not wait a whole election timeout for a leader.
void Elections::fast_start(base::Instant deadline, Term term) {
  if (!awaits_election_after(term)) return;
  const size_t active = parts_.environment.peers->active_peers();
  if (active > 0) {
    const uint32_t ticks = parts_.config.election_ticks();
    base::log::info("initialized peer connections; fast-forwarding election ticks",
                    {{"local-member-id", base::hex(self_.value())},
                     {"forward-ticks", ticks - std::min(ticks, kFastStartTicksLeft)},
                     {"active-remote-members", active}});
    for (uint32_t i = kFastStartTicksLeft; i < ticks; ++i) parts_.raft.tick();
    return parts_.wake();
  }
  if (parts_.environment.loop.clock().now() >= deadline) return;
  parts_.environment.loop.after(std::chrono::milliseconds(parts_.config.heartbeat_ms),
                                [this, deadline, term] { fast_start(deadline, term); });
}

// A new cluster has no leader to wait for. Once a quorum is connected, its member with the lowest id campaigns. The others wait
// for their election timeout, so the votes are not split however long they take.
void Elections::start_first_election(base::Instant deadline, Term term) {
  if (!awaits_election_after(term) || parts_.environment.loop.clock().now() >= deadline || parts_.consensus.stopping()) return;
  const peer::Transport& peers = *parts_.environment.peers;
  const std::vector<NodeId>& voters = parts_.raft.members().voters;
  const bool has_quorum = voters.size() > 1 && peers.active_peers() >= voters.size() / 2;  // The driver starts a sole voter.
  const bool campaigns = has_quorum && std::ranges::none_of(voters, [&](NodeId id) { return id < self_ && peers.reaches(id); });
  if (campaigns) {
    parts_.raft.campaign();
    parts_.wake();
  }
  parts_.environment.loop.after(campaigns ? kFirstElectionRetry : kFirstElectionPoll,
                                [this, deadline, term] { start_first_election(deadline, term); });
}

// The leader lease protects a slow leader from elections; a dead one needs no protection. A mistake is harmless, because
// members that still receive heartbeats ignore a pre-vote.
void Elections::on_gone(NodeId id) {
  if (id != parts_.leader || !parts_.config.pre_vote || parts_.raft.role() != raft::Role::kFollower) return;
  parts_.raft.forget_leader();
  parts_.wake();
  // A Go follower notices nothing for up to two election timeouts, and its clients get no error in that time.
  leader_expected_until_ = parts_.environment.loop.clock().now() + 2 * election_timeout();
  const auto range = static_cast<uint64_t>(base::Duration(kDeadLeaderWaitMax - kDeadLeaderWaitMin).count());
  const base::Duration wait = kDeadLeaderWaitMin + base::Duration(rng_.below(range));
  parts_.environment.loop.after(wait, [this, id, term = parts_.raft.term()] { campaign_after_leader_exit(id, term); });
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
  if (!awaits_election_after(term) || parts_.raft.role() != raft::Role::kFollower) return;
  base::log::info("the leader's process has exited; starting a pre-vote immediately",
                  {{"local-member-id", base::hex(self_.value())}, {"leader", base::hex(dead_leader.value())}});
  parts_.raft.campaign();
  parts_.wake();
}

}  // namespace member
