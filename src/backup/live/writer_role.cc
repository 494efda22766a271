#include "backup/live/writer_role.h"

#include <algorithm>

namespace backup {

bool WriterRole::should_claim(const LocalMemberState& state) const {
  if (lacks_key() || state.installing || state.leader == base::kNoNode) return false;
  if (!has_key_ && !claims_ && member_.now() < started_ + kPeersConnectTime && member_.peers().size() + 1 < state.members)
    return false;
  if (state.leads) return true;
  if (claims_) return !claims_as_leader_;
  const base::Instant earliest = std::max(received_at_ + kTakeOverAfter, leader_since_ + kNewLeaderGrace);
  if (member_.now() < earliest) return false;
  const auto rank = std::ranges::count_if(member_.peers(), [this](base::NodeId peer) { return peer < member_.id(); });
  return member_.now() >= earliest + rank * kTakeOverStep;
}

void WriterRole::update(Announcement own) {
  const LocalMemberState state = member_.state();
  if (std::exchange(leader_, state.leader) != state.leader) leader_since_ = member_.now();
  claims_ = should_claim(state);
  claims_as_leader_ = claims_ && state.leads;
  if (!claims_) {
    sent_.reset();
    keyless_peers_.clear();
    peers_are_keyless_ = false;
    return;
  }
  received_.reset();
  received_at_ = member_.now();
  own.cluster_id = member_.cluster_id();
  own.term = state.term;
  own.writer = member_.id();
  own.leads = state.leads;
  announce(own);
  // A timeout is no answer: the slow member may be the one with the key.
  const auto is_keyless = [this](base::NodeId peer) { return keyless_peers_.contains(peer); };
  peers_are_keyless_ = peers_are_keyless_ || std::ranges::all_of(member_.peers(), is_keyless);
}

void WriterRole::announce(const Announcement& own) {
  const base::Duration since = member_.now() - sent_at_;
  if (sent_ && since < kAnnounceIntervalMin) return;
  const std::vector<base::NodeId> peers = member_.peers();
  if (sent_ && since < kAnnounceInterval && own.reach == sent_->reach && own.error == sent_->error && peers == sent_to_) return;
  sent_ = own;
  sent_to_ = peers;
  sent_at_ = member_.now();
  for (const base::NodeId peer : peers) {
    member_.send_request(peer, to_json(own), kAnnounceTimeout, [this, peer](const base::Result<std::string>& reply) {
      if (reply.ok() && reply_has_key(*reply)) {
        peer_has_key_until_ = member_.now() + kPeerKeyTimeout;
      } else if (reply.ok() || reply.status().code() == base::Code::kUnimplemented) {
        keyless_peers_.insert(peer);
      }
    });
  }
}

bool WriterRole::receive(const Announcement& announcement) {
  const LocalMemberState state = member_.state();
  if (announcement.cluster_id != member_.cluster_id()) return false;
  if (announcement.key_id != 0) peer_has_key_until_ = member_.now() + kPeerKeyTimeout;
  // The reply makes a sender without a key give up the role.
  if (announcement.term < state.term || (has_key_ && announcement.key_id == 0)) return false;
  if (claims_ && !lacks_key()) {
    const bool sender_wins = announcement.leads || (!claims_as_leader_ && announcement.writer < member_.id());
    if (!sender_wins) return false;
  }
  claims_ = false;
  received_ = announcement;
  received_at_ = member_.now();
  return true;
}

const Announcement* WriterRole::other_writer() const {
  return received_ && member_.now() < received_at_ + 2 * kTakeOverAfter ? &*received_ : nullptr;
}

}  // namespace backup
