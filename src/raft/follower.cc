// How a follower takes heartbeats, appends and snapshots, and what it acknowledges (thesis 3.5, wire-and-disk 4.5, 4.6, 4.10).
#include <algorithm>
#include <utility>

#include "raft/membership.h"
#include "raft/raft.h"

namespace raft {

void Raft::on_leader_message(Message message) {
  if (role() == Role::kLeader) return;  // A term has one leader, so no correct member has sent this.
  if (role() != Role::kFollower) follow(term());
  auto& follower = std::get<Follower>(role_);
  follower.leader = message.from;
  holdoff_ticks_ = 0;
  restart_election_timer();

  if (message.type == MessageType::kHeartbeat) return on_heartbeat(follower, std::move(message));
  if (message.type == MessageType::kCommitPromise) return on_promise(follower, message.commit);
  // A pending snapshot will replace the log, including anything that we would acknowledge now.
  if (pending_snapshot_ != nullptr) return;
  if (message.type == MessageType::kSnap) return on_snapshot(follower, std::move(message.snapshot));
  on_append(follower, std::move(message));
}

void Raft::on_heartbeat(const Follower& follower, Message heartbeat) {
  if (heartbeat.commit > log_.last_index() && pending_snapshot_ == nullptr) {
    return options_.on_event(CommitBeyondLog{heartbeat.commit, log_.last_index()});
  }
  // A disk that went back in time may hold other entries than we acknowledged. We commit only those known to be this leader's.
  const Index known = log_.last().term == term() ? log_.last_index() : follower.matched;
  commit(std::min(heartbeat.commit, known));
  // A leader that gives promises learns how far they can have taken effect here (reads.cc).
  const Index saved = follower.promised != Index{} ? saved_ : Index{};
  send({.type = MessageType::kHeartbeatResp, .to = heartbeat.from, .index = saved, .context = std::move(heartbeat.context)});
}

// --- appends ---

void Raft::on_append(Follower& follower, Message append) {
  if (const std::optional<EntryId> theirs = find_history_conflict(append)) {
    return options_.on_event(HistoryConflict{append.from, *theirs, committed_});
  }
  // This is the consistency check of thesis 3.5. Committed entries match even if they are compacted.
  if (append.index > committed_ && log_.term(append.index) != append.log_term) return reject_append(append);

  // The leader needs no response to an append that only raises the commit index. If it was a probe, or if the acknowledgement
  // of `matched` was lost, the leader asks again after the next heartbeat, and the commit index cannot rise for ever.
  const Index known_commit = std::min(append.commit, follower.matched);
  if (append.entries.empty() && append.index <= follower.matched && known_commit > committed_) return commit(known_commit);

  for (Entry& entry : append.entries) {
    // Only a conflict truncates: a late append must not remove what a newer one has brought.
    if (entry.index <= committed_ || log_.term(entry.index) == entry.term) continue;
    if (entry.index <= log_.last_index()) {
      truncate_after(entry.index - 1);
      follower.matched = std::min(follower.matched, log_.last_index());
    }
    log_.append(std::move(entry));
  }
  owe_acknowledgement(follower, append.index + append.entries.size());
  commit(std::min(append.commit, follower.matched));
}

// Returns the first entry that the append names and that contradicts a committed one.
std::optional<EntryId> Raft::find_history_conflict(const Message& append) const {
  const auto contradicts = [&](Term theirs, Index index) {
    if (index > committed_) return false;
    if (const std::optional<Term> ours = log_.term(index)) return theirs != *ours;
    return theirs > *log_.term(committed_);  // Our entry is compacted, but terms never fall.
  };
  if (contradicts(append.log_term, append.index)) return EntryId{append.log_term, append.index};
  for (const Entry& entry : append.entries) {
    if (contradicts(entry.term, entry.index)) return EntryId{entry.term, entry.index};
  }
  return std::nullopt;
}

void Raft::reject_append(const Message& append) {
  const EntryId hint = log_.last_possible_match({append.log_term, append.index});
  send({.type = MessageType::kAppResp,
        .reject = true,
        .to = append.from,
        .log_term = hint.term,
        .index = append.index,
        .reject_hint = hint.index});
}

// --- snapshots ---

void Raft::on_snapshot(Follower& follower, SnapshotPtr snapshot) {
  if (snapshot->index <= committed_ || !is_member(snapshot->conf_state, id())) {
    owe_acknowledgement(follower, committed_);
  } else if (log_.term(snapshot->index) == snapshot->term) {
    // The log must stay, because we may have acknowledged entries after the snapshot (thesis 5.1).
    commit(snapshot->index);
    owe_acknowledgement(follower, snapshot->index);
  } else {
    pending_snapshot_ = std::move(snapshot);
  }
}

// --- acknowledgements ---

void Raft::owe_acknowledgement(Follower& follower, Index matched) {
  // A leader has all committed entries (thesis 3.6), so those match too.
  follower.matched = std::max({follower.matched, matched, committed_});
  if (!follower.owes_acknowledgement || follower.acknowledge_above > saved_) follower.acknowledge_above = saved_;
  follower.owes_acknowledgement = true;
}

// An acknowledgement covers only what is both matched and saved, in a term that is saved too. Under load the disk never catches
// up with the log, so each save is acknowledged as far as it goes.
void Raft::send_acknowledgement(Follower& follower) {
  if (!follower.owes_acknowledgement || follower.leader == kNoNode) return;
  if (saved_ballot_.term != term()) return;
  const Index index = std::min(follower.matched, saved_);
  const bool is_partial = index < follower.matched;
  if (is_partial && index <= follower.acknowledge_above) return;
  follower.owes_acknowledgement = is_partial;
  follower.acknowledge_above = index;
  send({.type = MessageType::kAppResp, .to = follower.leader, .index = index});
}

}  // namespace raft
