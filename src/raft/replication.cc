// A leader's exchange with each follower: heartbeats, appends, snapshots and their responses (wire-and-disk 4.5 to 4.7).
// The follower's Cursor decides when an append is due and where it begins.
#include <algorithm>
#include <utility>

#include "base/bytes.h"
#include "base/verify.h"
#include "raft/membership.h"
#include "raft/raft.h"

namespace raft {
namespace {

constexpr uint64_t kAppendBytesMax = uint64_t{1} << 20;  // wire-and-disk 4.2

// Returns the read round in a heartbeat context: 0 if it is empty, and nothing if this leader cannot have sent it.
std::optional<uint64_t> decode_round(std::string_view context, uint64_t last_round) {
  if (context.empty()) return 0;
  if (context.size() != sizeof(uint64_t)) return std::nullopt;
  const uint64_t round = base::load_le64(context.data());
  if (round == 0 || round > last_round) return std::nullopt;
  return round;
}

}  // namespace

// --- sending ---

// A tick reaches all members, and repeats the last read round in case it was lost. A new round needs only the voters.
void Raft::send_heartbeats(Leader& leader) {
  roles::LeaderReads& reads = leader.reads;
  const bool has_ticked = std::exchange(leader.is_heartbeat_due, false);
  const auto newest_round = [](const std::vector<roles::Read>& queue) { return queue.empty() ? 0 : queue.back().round; };
  const uint64_t awaited_round = std::max(newest_round(reads.unconfirmed), newest_round(reads.uncommitted));
  const bool is_new_round = awaited_round > reads.round;
  if (!has_ticked && !is_new_round) return;
  if (is_new_round) ++reads.round;

  std::string context;
  if (awaited_round != 0) base::append_le64(context, reads.round);
  for (const Peer& peer : leader.peers) {
    if (!has_ticked && !is_voter(members_, peer.id)) continue;
    // A heartbeat has no consistency check, so it may commit only what the follower has acknowledged.
    const Index commit_index = std::min(committed_, peer.cursor.match());
    send({.type = MessageType::kHeartbeat, .to = peer.id, .commit = commit_index, .context = context});
  }
}

void Raft::replicate(Peer& peer) {
  while (peer.cursor.is_append_due(log_.last_index(), committed_)) {
    if (needs_snapshot(peer)) {
      // A snapshot is costly, so it goes only to a follower that is evidently alive.
      if (!peer.has_fresh_response || applied_ == Index{}) break;
      peer.cursor.record_snapshot();
      send({.type = MessageType::kSnap, .to = peer.id});
      break;
    }
    const Index prev = peer.cursor.prev();
    const Log* source = log_.term(prev).has_value() ? &log_ : options_.archive->load(peer.id, term(), prev);
    if (source == nullptr) return;  // The response stays fresh, in case the archive fails and a snapshot must go.
    VERIFY(source == &log_ || (source->term(prev).has_value() && source->last_index() > prev));
    send_append(peer, *source);
  }
  peer.has_fresh_response = false;
}

bool Raft::needs_snapshot(const Peer& peer) const {
  if (log_.term(peer.cursor.prev()).has_value()) return false;
  return options_.archive == nullptr || !options_.archive->covers(peer.id, term(), peer.cursor.prev());
}

// The entries need not be saved here yet (thesis 10.2.1).
void Raft::send_append(Peer& peer, const Log& source) {
  const Index prev = peer.cursor.prev();
  Message append{.type = MessageType::kApp, .to = peer.id, .log_term = *source.term(prev), .index = prev, .commit = committed_};
  if (peer.cursor.has_room()) append.entries = source.slice(prev + 1, source.last_index() + 1, kAppendBytesMax);
  peer.cursor.record_append(append);
  send(std::move(append));
}

// --- responses ---

void Raft::on_follower_response(const Message& response) {
  auto* leader = std::get_if<Leader>(&role_);
  Peer* peer = leader != nullptr ? leader->peer(response.from) : nullptr;
  if (peer == nullptr) return;

  if (response.type == MessageType::kAppResp) {
    if (response.index > log_.last_index()) return;
    on_append_response(*leader, *peer, response);
  } else {
    const std::optional<uint64_t> round = decode_round(response.context, leader->reads.round);
    if (!round.has_value()) return;
    peer->echoed_round = std::max(peer->echoed_round, *round);
    if (response.index != Index{} && response.index <= committed_) peer->level_round = std::max(peer->level_round, *round);
    peer->cursor.on_heartbeat_response(log_.last_index());
  }
  peer->silent_ticks = 0;
  peer->passes_quorum_check = true;
  peer->has_fresh_response = true;
}

void Raft::on_append_response(Leader& leader, Peer& peer, const Message& response) {
  const Index before = peer.cursor.match();
  if (response.reject) {
    peer.cursor.on_rejection(response, log_);
  } else {
    peer.cursor.on_acknowledgement(response.index, log_);
  }
  if (peer.cursor.match() > before) commit_by_quorum(leader);
  // A successor that has just caught up needs another sync, for its vote. An entry appended meanwhile would cost it the
  // election.
  if (peer.id == transferee() && before < log_.last_index() && peer.cursor.match() == log_.last_index()) {
    leader.transfer->ticks_left = options_.election_ticks;
  }
  if (peer.cursor.match() < before) options_.on_event(FollowerLostEntries{peer.id, before});
}

// --- reports of the transport ---

void Raft::on_unreachable(NodeId member) {
  auto* leader = std::get_if<Leader>(&role_);
  Peer* peer = leader != nullptr ? leader->peer(member) : nullptr;
  if (peer != nullptr) peer->cursor.on_unreachable();
}

void Raft::on_snapshot_sent(NodeId member, Index delivered) {
  auto* leader = std::get_if<Leader>(&role_);
  Peer* peer = leader != nullptr ? leader->peer(member) : nullptr;
  if (peer == nullptr) return;
  VERIFY(delivered <= log_.last_index());
  peer->cursor.on_snapshot_sent(delivered);
}

}  // namespace raft
