// What a leader decides for the whole group: which entries it appends, when they are committed, and when its leadership ends
// (thesis 3.6, 3.10 and 6.2, wire-and-disk 4.7, 4.9 and 4.11).
#include <algorithm>
#include <utility>

#include "base/verify.h"
#include "raft/membership.h"
#include "raft/raft.h"

namespace raft {
namespace {

bool is_proposable(const Entry& entry) {
  if (entry.type == EntryType::kConfChange) return decode_conf_change(entry.payload()).ok();
  return entry.type == EntryType::kNormal;
}

}  // namespace

void Raft::lead() {
  VERIFY(ballot_.vote == id() && pending_snapshot_ == nullptr);
  auto& leader = role_.emplace<Leader>();
  leader.change_barrier = log_.last_index();  // Any inherited entry may be a change.
  leader.term_start = log_.last_index() + 1;
  append_own(leader, Entry{});  // The inherited entries commit together with this one (thesis 6.4).
  update_peers(leader);
  report_role();
}

// --- members ---

void Raft::update_peers(Leader& leader) {
  std::erase_if(leader.peers, [&](const Peer& peer) { return !is_member(members_, peer.id); });
  const auto add = [&](NodeId member) {
    if (member == id() || leader.peer(member) != nullptr) return;
    leader.peers.push_back({.id = member, .cursor = Cursor(log_, options_.in_flight_bytes_max)});
  };
  std::ranges::for_each(members_.voters, add);
  std::ranges::for_each(members_.learners, add);
  std::ranges::sort(leader.peers, {}, &Peer::id);
}

void Raft::on_members_changed(Leader& leader, const ConfState& before) {
  update_peers(leader);
  for (Peer& peer : leader.peers) {
    // The next quorum check may come before a new voter has had time to respond.
    if (is_voter(members_, peer.id) && !is_voter(before, peer.id)) peer.passes_quorum_check = true;
  }
  if (leader.transfer.has_value() && !is_voter(members_, leader.transfer->successor)) leader.transfer.reset();
  commit_by_quorum(leader);
}

std::vector<PeerStatus> Raft::peers() const {
  const auto* leader = std::get_if<Leader>(&role_);
  if (leader == nullptr) return {};
  std::vector<PeerStatus> result;
  result.reserve(leader->peers.size());
  for (const Peer& peer : leader->peers) {
    result.push_back({.id = peer.id,
                      .is_learner = !is_voter(members_, peer.id),
                      .flow = peer.cursor.flow(),
                      .match = peer.cursor.match(),
                      .next = peer.cursor.prev() + 1,
                      .silent_ticks = peer.silent_ticks});
  }
  return result;
}

std::optional<PeerStatus> Raft::peer(NodeId member) const {
  for (const PeerStatus& status : peers()) {
    if (status.id == member) return status;
  }
  return std::nullopt;
}

// --- time ---

void Raft::tick_leader(Leader& leader) {
  leader.is_heartbeat_due = true;
  for (Peer& peer : leader.peers) {
    peer.cursor.on_tick();
    if (peer.silent_ticks != kNoLimit) ++peer.silent_ticks;
  }
  if (leader.transfer.has_value()) {
    leader.transfer->is_timeout_sent =
        false;  // The message may have been lost, or come while the successor could not campaign.
    if (--leader.transfer->ticks_left == 0) leader.transfer.reset();
  }
  if (++leader.ticks_since_quorum_check >= options_.election_ticks) check_quorum(leader);
}

// Thesis 6.2. Any response since the previous check counts, however old a burst of ticks makes it look.
void Raft::check_quorum(Leader& leader) {
  if (!is_quorum(members_, [&](NodeId voter) { return voter == id() || leader.peer(voter)->passes_quorum_check; })) {
    options_.on_event(QuorumLost{});
    return follow(term());
  }
  leader.ticks_since_quorum_check = 0;
  for (Peer& peer : leader.peers) peer.passes_quorum_check = false;
}

// --- proposals ---

bool Raft::propose(std::vector<Entry> entries) { return on_proposal(id(), std::move(entries)); }

bool Raft::on_proposal(NodeId proposer, std::vector<Entry> entries) {
  if (entries.empty() || !std::ranges::all_of(entries, is_proposable)) return false;
  auto* leader = std::get_if<Leader>(&role_);
  if (leader == nullptr) return forward({.type = MessageType::kProp, .from = proposer, .entries = std::move(entries)});
  if (leader->transfer.has_value() || !is_member(members_, id())) return false;

  for (Entry& entry : entries) append_own(*leader, std::move(entry));
  if (proposer != id() && is_voter(members_, proposer)) leader->promises.awaited.push_back(log_.last_index());
  return true;
}

void Raft::append_own(Leader& leader, Entry entry) {
  const Index index = log_.last_index() + 1;
  if (entry.type == EntryType::kConfChange) {
    if (awaits_change() || !changed(members_, decode_conf_change(entry.payload()).value()).ok()) {
      entry = Entry{};
    } else {
      leader.change_barrier = index;
    }
  }
  entry.term = term();
  entry.index = index;
  leader.unapplied_bytes += entry.payload().size();
  log_.append(std::move(entry));
}

// Thesis 4.1: quorums overlap only if the membership changes one step at a time.
bool Raft::awaits_change() const {
  const auto* leader = std::get_if<Leader>(&role_);
  return leader != nullptr && applied_ < leader->change_barrier;
}

uint64_t Raft::unapplied_bytes() const {
  const auto* leader = std::get_if<Leader>(&role_);
  return leader != nullptr ? leader->unapplied_bytes : 0;
}

// --- committing ---

void Raft::commit_by_quorum(Leader& leader) {
  // The leader counts like any other voter, with what it has saved (thesis 10.2.1).
  const auto saved_by = [&](NodeId voter) { return voter == id() ? saved_ : leader.peer(voter)->cursor.match(); };
  for (const NodeId voter : members_.voters) {
    const Index index = saved_by(voter);
    if (index <= committed_) continue;
    // Thesis 3.6.2: an entry of an earlier term can still be overwritten although a quorum has it.
    if (log_.term(index) != term()) continue;
    if (is_quorum(members_, [&](NodeId other) { return saved_by(other) >= index; })) commit(index);
  }
}

// --- leadership transfer ---

void Raft::transfer_leader(NodeId to, uint64_t extra_ticks) {
  if (to == kNoNode) return;
  auto* leader = std::get_if<Leader>(&role_);
  if (leader == nullptr) {
    forward({.type = MessageType::kTransferLeader, .from = to, .term = term()});
  } else if (to == id()) {
    leader->transfer.reset();
  } else if (is_voter(members_, to) && to != transferee()) {
    leader->transfer = roles::Transfer{.successor = to, .ticks_left = options_.election_ticks + extra_ticks};
  }
}

void Raft::send_timeout_now(Leader& leader) {
  if (!leader.transfer.has_value() || leader.transfer->is_timeout_sent) return;
  if (leader.peer(leader.transfer->successor)->cursor.match() < log_.last_index()) return;
  leader.transfer->is_timeout_sent = true;
  send({.type = MessageType::kTimeoutNow, .to = leader.transfer->successor});
}

NodeId Raft::transferee() const {
  const auto* leader = std::get_if<Leader>(&role_);
  return leader != nullptr && leader->transfer.has_value() ? leader->transfer->successor : kNoNode;
}

}  // namespace raft
