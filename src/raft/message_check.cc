#include "raft/message_check.h"

#include <algorithm>
#include <vector>

namespace raft {
namespace {

// Arithmetic on terms and indexes up to here cannot overflow.
constexpr uint64_t kTermOrIndexMax = uint64_t{1} << 62;

bool is_in_range(Term term, Index index) { return term.value() <= kTermOrIndexMax && index.value() <= kTermOrIndexMax; }

bool is_valid_entry(const Entry& entry) {
  const bool is_known =
      entry.type == EntryType::kNormal || entry.type == EntryType::kConfChange || entry.type == EntryType::kConfChangeV2;
  return is_known && is_in_range(entry.term, entry.index);
}

bool is_valid_append(const Message& append) {
  EntryId prev{append.log_term, append.index};
  if (prev.index == Index{} && prev.term != Term{}) return false;
  for (const Entry& entry : append.entries) {
    if (entry.index != prev.index + 1 || entry.term < prev.term || entry.term == Term{}) return false;
    prev = {entry.term, entry.index};
  }
  return prev.term <= append.term;
}

bool is_valid_membership(const ConfState& members) {
  const bool is_joint = !members.voters_outgoing.empty() || !members.learners_next.empty() || members.auto_leave;
  if (is_joint || members.voters.empty()) return false;
  std::vector<NodeId> ids = members.voters;
  ids.insert(ids.end(), members.learners.begin(), members.learners.end());
  std::ranges::sort(ids);
  return ids.front() != kNoNode && std::ranges::adjacent_find(ids) == ids.end();
}

bool is_valid_snapshot(const SnapshotPtr& snapshot, Term leader_term) {
  if (snapshot == nullptr || snapshot->empty() || !is_in_range(snapshot->term, snapshot->index)) return false;
  return snapshot->term != Term{} && snapshot->term <= leader_term && is_valid_membership(snapshot->conf_state);
}

}  // namespace

bool is_well_formed(const Message& message) {
  if (message.from == kNoNode) return false;
  if (!is_in_range(std::max(message.term, message.log_term), std::max({message.index, message.commit, message.reject_hint}))) {
    return false;
  }
  if (!std::ranges::all_of(message.entries, is_valid_entry)) return false;

  // The three requests that followers forward need no term, and may return to the member that they name.
  const bool is_direct = message.term != Term{} && message.from != message.to;
  switch (message.type) {
    case MessageType::kProp:
      return !message.entries.empty();
    case MessageType::kReadIndex:
      return message.entries.size() == 1;
    case MessageType::kTransferLeader:
      return true;
    case MessageType::kApp:
      return is_direct && is_valid_append(message);
    case MessageType::kSnap:
      return is_direct && is_valid_snapshot(message.snapshot, message.term);
    case MessageType::kReadIndexResp:
      return is_direct && message.entries.size() == 1;
    case MessageType::kAppResp:
    case MessageType::kVote:
    case MessageType::kVoteResp:
    case MessageType::kPreVote:
    case MessageType::kPreVoteResp:
    case MessageType::kHeartbeat:
    case MessageType::kHeartbeatResp:
    case MessageType::kTimeoutNow:
    case MessageType::kCommitPromise:
      return is_direct;
    case MessageType::kNone:
      break;
  }
  return false;
}

}  // namespace raft
