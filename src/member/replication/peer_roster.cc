#include "member/replication/peer_roster.h"

#include "peer/transport.h"

namespace member {

void PeerRoster::sync() {
  peer::Transport* const peers = environment_.peers;
  if (peers == nullptr) return;
  const base::NodeId self = membership_.self();
  if (membership_.find(self) == nullptr && !membership_.is_removed(self)) {
    // A joining member has not applied its own addition yet, so its membership is out of date.
    for (const cluster::Member& member : contacts_) {
      if (member.id == self || peer_urls_.contains(member.id)) continue;
      peers->add_peer(member.id, member.peer_urls);
      peer_urls_[member.id] = member.peer_urls;
    }
    return;
  }
  for (auto known = peer_urls_.begin(); known != peer_urls_.end();) {
    if (membership_.find(known->first) != nullptr) {
      ++known;
      continue;
    }
    peers->remove_peer(known->first, membership_.is_removed(known->first));
    known = peer_urls_.erase(known);
  }
  for (const auto& [id, member] : membership_.members()) {
    if (id == self || member.peer_urls.empty()) continue;
    const auto known = peer_urls_.find(id);
    if (known != peer_urls_.end() && known->second == member.peer_urls) continue;
    peers->add_peer(id, member.peer_urls);
    peer_urls_[id] = member.peer_urls;
  }
  for (const base::NodeId id : membership_.removed()) peers->remove_peer(id, true);
}

}  // namespace member
