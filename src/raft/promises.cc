// Commit promises (wire-and-disk 4.12). If the leader and a follower are a quorum, an entry of the current term is committed
// once both have saved it. The leader says how far it has saved, so the follower sees the commit a round trip sooner.
// Reads wait for promised entries unless all voters report that they lack them (reads.cc). One may fail to report, so the
// leader promises only what a voter's clients wait for and what will commit soon.
#include <algorithm>
#include <iterator>

#include "raft/membership.h"
#include "raft/raft.h"

namespace raft {
namespace {

// A follower with a longer backlog would keep reads waiting.
constexpr uint64_t kPromiseBacklogBytesMax = uint64_t{128} << 10;

}  // namespace

Index Raft::promised() const {
  if (const auto* leader = std::get_if<Leader>(&role_)) return leader->promises.given;
  if (const auto* follower = std::get_if<Follower>(&role_)) return follower->promised;
  return {};
}

// --- the leader ---

void Raft::send_promises(Leader& leader) {
  std::vector<Index>& awaited = leader.promises.awaited;
  awaited.erase(awaited.begin(), std::ranges::upper_bound(awaited, committed_));
  // A promise covers only entries that the leader has saved.
  const auto unsaved = std::ranges::upper_bound(awaited, saved_);
  if (unsaved == awaited.begin()) return;
  const Index wanted = *std::prev(unsaved);
  if (wanted <= leader.promises.given || !can_all_voters_commit(leader, wanted)) return;
  const Index promise = vet_entries(leader.promises, wanted);
  if (promise <= std::max(committed_, leader.promises.given)) return;

  leader.promises.given = promise;
  for (Peer& peer : leader.peers) {
    if (!is_voter(members_, peer.id)) continue;
    peer.cursor.record_promise(promise);
    send({.type = MessageType::kCommitPromise, .to = peer.id, .commit = promise});
  }
}

bool Raft::may_promise_to(NodeId member) const {
  if (member == id() || options_.takes_promises == nullptr) return false;
  // An unapplied change might mean that the two of us are no quorum any more. Reads also rely on the voters staying the
  // same while a promise is open.
  if (awaits_change()) return false;
  return is_quorum_with(member) && options_.takes_promises(member);
}

// All other voters get a promise, or none does: if the proposer fails, another must soon commit the entry that reads wait for.
bool Raft::can_all_voters_commit(const Leader& leader, Index index) const {
  if (members_.voters.size() <= 2) return false;  // There is no other, so one stalled disk would block all reads.
  return std::ranges::all_of(leader.peers, [&](const Peer& peer) {
    if (!is_voter(members_, peer.id)) return true;
    const bool is_sent = peer.cursor.flow() == Flow::kStreaming && peer.cursor.prev() >= index;
    return is_sent && peer.cursor.in_flight_bytes() <= kPromiseBacklogBytesMax && may_promise_to(peer.id);
  });
}

// Returns how far towards `last` a promise may go. It examines each entry once.
Index Raft::vet_entries(roles::LeaderPromises& promises, Index last) const {
  promises.vetted = std::max(promises.vetted, committed_);
  while (promises.vetted < last && promises.refused <= committed_) {
    const Entry& entry = log_.at(promises.vetted + 1);
    if (entry.type == EntryType::kNormal && (options_.may_promise == nullptr || options_.may_promise(entry))) {
      promises.vetted = entry.index;
    } else {
      promises.refused = entry.index;
    }
  }
  return promises.vetted;
}

// --- the follower ---

void Raft::on_promise(Follower& follower, Index promise) {
  if (pending_snapshot_ != nullptr) return;
  follower.promised = std::max(follower.promised, promise);
  commit_by_promise(follower);
}

// Only an entry of the current term is certain to be the one that the leader means, and commits by a count (thesis 3.6.2).
void Raft::commit_by_promise(const Follower& follower) {
  const Index index = std::min(follower.promised, saved_);
  if (log_.term(index) == term()) commit(index);
}

}  // namespace raft
