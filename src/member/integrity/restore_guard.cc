#include "member/integrity/restore_guard.h"

#include <algorithm>
#include <utility>

#include "cluster/member_client.h"
#include "discovery/bootstrap.h"
#include "member/integrity/peer_hash.h"
#include "mvcc/request.h"

namespace member {
namespace {

constexpr base::Duration kGuardPause = std::chrono::milliseconds(500), kGuardHashPause = std::chrono::seconds(30);
constexpr base::Duration kGuardListTimeout = std::chrono::seconds(2), kGuardHashTimeout = std::chrono::minutes(2);

}  // namespace

RestoreGuard::Sender RestoreGuard::classify(base::NodeId id) {
  const cluster::Member* const member = membership_.find(id);
  // It was added after the founders' entries, to the cluster of one of them.
  if (member == nullptr) {
    Sender best = Sender::kUnknown;
    for (const cluster::Member& founder : cluster::other_members(membership_)) {
      ask(founder);
      best = std::max(best, peers_[founder.id].sender);
    }
    return best;
  }
  ask(*member);
  return peers_[id].sender;
}

bool RestoreGuard::accepts(const raft::Message& message) {
  using raft::MessageType;
  const Sender sender = classify(message.from);
  if (sender != Sender::kSource) return sender == Sender::kRestoredAlike;
  const bool is_append = message.type == MessageType::kApp, is_heartbeat = message.type == MessageType::kHeartbeat;
  // Its heartbeats are refused too, or they would keep this member from electing one that was restored with it.
  if ((is_append && message.index <= last_index_) || (is_heartbeat && message.commit > last_index_))
    refused_term_ = message.term;
  return (is_append || is_heartbeat || message.type == MessageType::kSnap) && message.term != refused_term_;
}

void RestoreGuard::ask(const cluster::Member& member) {
  base::Instant& due = peers_[member.id].next_question_at;
  if (environment_.loop.clock().now() < due) return;
  due = base::Instant::max();
  peer::Question question;
  question.target = "/members";
  environment_.members->ask(
      member, std::move(question), kGuardListTimeout, [this, member](const base::Result<peer::Answer>& answer) {
        if (consensus_.stopping()) return;
        const base::Result<discovery::PeerMemberList> list =
            answer.ok() ? discovery::parse_members_response(*answer) : answer.status();
        const Peer& peer = peers_[member.id];
        if (!list.ok() || peer.sender == Sender::kRestoredAlike) return finish(member.id, peer.sender);
        const auto self = std::ranges::find(list->members, membership_.self(), &cluster::Member::id);
        const bool has_seen_us = self == list->members.end() || !self->client_urls.empty();
        peer.has_seen_us == has_seen_us ? finish(member.id, peer.sender) : compare_hashes(member, has_seen_us);
      });
}

// After a compaction, only the revision is left to compare.
void RestoreGuard::compare_hashes(const cluster::Member& member, bool has_seen_us) {
  const auto on_answer = [this, id = member.id, has_seen_us](const base::Result<HashAnswer>& theirs) {
    if (consensus_.stopping()) return;
    if (theirs.status() == mvcc::errors::future_revision()) return finish(id, Sender::kOtherLineage);
    if (!theirs.ok() && theirs.status() != mvcc::errors::compacted()) return finish(id, Sender::kUnknown);
    maintainer_.hash_kv(revision_, [this, id, has_seen_us, theirs](const base::Result<HashAnswer>& own) {
      const bool differs = own.ok() && theirs.ok() && own->compact_revision == theirs->compact_revision &&
                           own->compact_revision < revision_ && own->hash != theirs->hash;
      peers_[id].has_seen_us = differs ? std::nullopt : std::optional(has_seen_us);
      finish(id, differs ? Sender::kOtherLineage : has_seen_us ? Sender::kSource : Sender::kRestoredAlike);
      if (differs) peers_[id].next_question_at += kGuardHashPause;
    });
  };
  fetch_hash(*environment_.members, membership_.cluster_id(), member, revision_, kGuardHashTimeout, on_answer);
}

void RestoreGuard::finish(base::NodeId id, Sender sender) {
  peers_[id].sender = sender;
  peers_[id].next_question_at = environment_.loop.clock().now() + kGuardPause;
}

}  // namespace member
