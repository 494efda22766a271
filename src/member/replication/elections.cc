#include "member/replication/elections.h"

#include <algorithm>
#include <vector>

#include "base/bytes.h"
#include "base/log.h"
#include "member/node.h"
#include "member/replication/raft_driver.h"
#include "peer/transport.h"
#include "raft/raw_node.h"

namespace member {

using base::NodeId;
using base::Term;

Elections::Elections(const Node& node, RaftDriver& driver, raft::RawNode& raft, const Environment& environment)
    : node_(node), driver_(driver), raft_(raft), environment_(environment), rng_(environment.seed ^ 0x70656572) {}

void Elections::start(bool founding) {
  if (!node_.config().initial_election_tick_advance) return;
  const base::Instant deadline = environment_.loop.clock().now() + kFastStartWait;
  fast_start(deadline);
  if (founding) elect_first(deadline, std::nullopt);
}

// A member that finds the others at work need not wait a whole election timeout for a leader's word (etcd's tick advance).
void Elections::fast_start(base::Instant deadline) {
  if (driver_.leader() != base::kNoNode) return;
  const size_t active = environment_.peers->active_peers();
  if (active > 0) {
    const uint32_t ticks = node_.config().election_ticks();
    base::log::info("initialized peer connections; fast-forwarding election ticks",
                    {{"local-member-id", base::hex(node_.id().value())},
                     {"forward-ticks", ticks - std::min(ticks, kFastStartTicksLeft)},
                     {"active-remote-members", active}});
    for (uint32_t i = kFastStartTicksLeft; i < ticks; ++i) raft_.tick();
    return driver_.wake();
  }
  if (environment_.loop.clock().now() >= deadline) return;
  environment_.loop.after(std::chrono::milliseconds(node_.config().heartbeat_ms), [this, deadline] { fast_start(deadline); });
}

// In a new cluster there is no leader whose word is worth waiting for. As soon as a member reaches a quorum it asks for votes,
// the one with the lowest id first, so that they are not split.
void Elections::elect_first(base::Instant deadline, std::optional<base::Instant> quorum_since) {
  const base::Instant now = environment_.loop.clock().now();
  const bool needless = driver_.leader() != base::kNoNode || driver_.alone();  // alone: campaign_if_alone() does it
  if (needless || now >= deadline || node_.stopping()) return;
  const std::vector<NodeId>& voters = driver_.conf_state().voters;
  const auto before_us = std::count_if(voters.begin(), voters.end(), [this](NodeId voter) { return voter < node_.id(); });
  base::Duration wait = kFirstElectionLook;
  if (voters.empty() || environment_.peers->active_peers() + 1 <= voters.size() / 2) {
    quorum_since.reset();
  } else if (!quorum_since) {
    quorum_since = now + before_us * kFirstElectionStep;
  }
  if (quorum_since && now >= *quorum_since) {
    raft_.campaign();
    driver_.wake();
    wait = kFirstElectionRetry + before_us * kFirstElectionStep;
  }
  environment_.loop.after(wait, [this, deadline, quorum_since] { elect_first(deadline, quorum_since); });
}

// The lease that keeps us from voting protects a leader that is slow; one whose process is gone needs none. A pre-vote changes
// nothing at members that still hear their leader: they do not even answer.
void Elections::on_gone(NodeId id) {
  if (id != driver_.leader() || !node_.config().pre_vote || raft_.raft().role() != raft::Role::kFollower) return;
  if (!raft_.forget_leader().ok()) return;
  driver_.wake();
  const auto range = static_cast<uint64_t>(base::Duration(kGoneLeaderWaitMax - kGoneLeaderWaitMin).count());
  const base::Duration wait = kGoneLeaderWaitMin + base::Duration(rng_.below(range));
  environment_.loop.after(wait, [this, id, at = driver_.term()] { campaign_for_gone_leader(id, at); });
}

void Elections::campaign_for_gone_leader(NodeId gone, Term at) {
  const raft::Raft& raft = raft_.raft();
  if (raft.leader() != base::kNoNode || raft.role() != raft::Role::kFollower || raft.term() != at) return;
  base::log::info("the leader's process is gone; asking for a pre-vote at once",
                  {{"local-member-id", base::hex(node_.id().value())}, {"leader", base::hex(gone.value())}});
  raft_.campaign();
  driver_.wake();
}

}  // namespace member
