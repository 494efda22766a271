#include "raft/cursor.h"

#include <algorithm>
#include <cstddef>

#include "base/verify.h"

namespace raft {
namespace {

constexpr size_t kAppendsInFlightMax = 512;  // wire-and-disk 4.2

}  // namespace

Cursor::Cursor(const Log& log, uint64_t in_flight_bytes_max)
    : prev_(std::max(log.last_index(), log.first_index()) - 1), in_flight_bytes_max_(in_flight_bytes_max) {}

// Continues after `prev`, as if everything in flight were lost.
void Cursor::restart(Flow flow, Index prev) {
  VERIFY(prev >= match_);
  flow_ = flow;
  prev_ = prev;
  commit_sent_ = {};
  promise_sent_ = {};
  release_up_to(Index(kNoLimit));
  is_check_due_ = flow == Flow::kProbing;
  is_probe_outstanding_ = false;
}

void Cursor::release_up_to(Index index) {
  auto append = in_flight_.begin();
  for (; append != in_flight_.end() && append->last <= index; ++append) in_flight_bytes_ -= append->payload_bytes;
  in_flight_.erase(in_flight_.begin(), append);
}

// --- sending ---

bool Cursor::is_append_due(Index last, Index committed) const {
  if (flow_ == Flow::kSnapshot) return false;
  if (flow_ == Flow::kProbing) return is_check_due_;
  if (prev_ < last && has_room()) return true;
  // An empty append must detect a loss or let the follower commit more. It commits promised entries itself once they are saved.
  const Index follower_commit = std::max(commit_sent_, std::min(promise_sent_, match_));
  return is_check_due_ || std::min(committed, prev_) > follower_commit;
}

bool Cursor::has_room() const {
  if (flow_ == Flow::kProbing || in_flight_.empty()) return true;
  return in_flight_.size() < kAppendsInFlightMax && in_flight_bytes_ < in_flight_bytes_max_;
}

void Cursor::record_append(const Message& append) {
  const Index last = append.index + append.entries.size();
  if (flow_ == Flow::kProbing) {
    release_up_to(Index(kNoLimit));  // A repeated probe replaces the previous one.
    is_probe_outstanding_ = true;
  } else {
    prev_ = last;
  }
  is_check_due_ = false;
  commit_sent_ = std::min(append.commit, last);
  if (append.entries.empty()) return;
  in_flight_.push_back({last, payload_size(append.entries)});
  in_flight_bytes_ += in_flight_.back().payload_bytes;
}

// --- losses ---

// Followers never ask for entries, so the leader checks on one that is alive and behind. It does so once per tick, because
// reads cause any number of heartbeats.
void Cursor::on_heartbeat_response(Index last) {
  resume_probing();
  const bool is_in_doubt = flow_ == Flow::kProbing || (flow_ == Flow::kStreaming && match_ < last);
  if (!is_in_doubt || !may_retry_) return;
  may_retry_ = false;
  is_check_due_ = true;
}

// A probe that fails is not repeated here, since that would be a send loop.
void Cursor::on_unreachable() {
  if (flow_ == Flow::kStreaming) restart(Flow::kProbing, match_);
}

// --- acknowledgements ---

void Cursor::on_acknowledgement(Index index, const Log& log) {
  resume_probing();
  // Index 0 may answer a message of an earlier term, and says nothing about the log (wire-and-disk 4.3).
  if (index == Index{} || index < match_) return;
  match_ = index;
  archive_stride_ = 0;
  if (flow_ == Flow::kProbing && match_ >= prev_) end_probing();
  if (flow_ == Flow::kSnapshot && log.term(match_).has_value()) {
    restart(Flow::kStreaming, match_);
    commit_sent_ = match_;  // A follower answers a snapshot with an index that it has committed.
  }
  prev_ = std::max(prev_, match_);
  release_up_to(match_);
  if (match_ == prev_) is_check_due_ = false;
}

// Entries that the follower did not acknowledge go again. It may have ignored them: ours does while it installs a snapshot, and
// Go does if they follow an index that it has committed past (wire-and-disk 4.6).
void Cursor::end_probing() {
  release_up_to(Index(kNoLimit));
  flow_ = Flow::kStreaming;
  is_check_due_ = false;
  is_probe_outstanding_ = false;
}

// --- rejections ---

void Cursor::on_rejection(const Message& rejection, const Log& log) {
  resume_probing();
  if (!is_current_rejection(rejection.index)) return;
  // If the follower has lost an entry that it acknowledged, none of its log is proven any more.
  if (flow_ == Flow::kProbing && rejection.index == match_) match_ = {};
  restart(Flow::kProbing, std::max(match_, next_guess(rejection, log)));
}

// In a stream, the rejection of an acknowledged index may just be late. If the follower has really lost entries, it rejects a
// later append too, and then the probe at its match.
bool Cursor::is_current_rejection(Index rejected) const {
  if (rejected == Index{}) return false;  // Every log matches there.
  if (flow_ == Flow::kStreaming) return match_ < rejected && rejected <= prev_;
  return is_probe_outstanding_ && rejected == prev_;
}

// Each side skips the entries whose terms are too high to match, so the search takes about one round trip per term.
//   index     1 2 3 4 5 6 7
//   leader    1 1 4 4 4 6 6    The follower rejects 7 with the hint (index 5, term 3).
//   follower  1 1 2 3 3        Our entries 3 to 5 have a higher term, so the next guess is 2.
Index Cursor::next_guess(const Message& rejection, const Log& log) {
  const Index bound = std::min(rejection.reject_hint, rejection.index - 1);
  if (rejection.log_term == Term{}) return bound;
  if (rejection.reject_hint >= rejection.index && !log.term(rejection.index).has_value()) {
    // The logs differ within the archive, whose terms we cannot search. Doubling steps avoid a round trip per entry.
    archive_stride_ = std::clamp<uint64_t>(2 * archive_stride_, 1, rejection.index.value());
    return rejection.index - archive_stride_;
  }
  return log.last_possible_match({rejection.log_term, bound}).index;
}

// --- snapshots ---

void Cursor::record_snapshot() {
  restart(Flow::kSnapshot, prev_);
  ++unreported_snapshots_;
}

void Cursor::on_snapshot_sent(Index delivered) {
  // An acknowledgement may have ended the wait for this snapshot, and another may be under way by now.
  if (unreported_snapshots_ > 0) --unreported_snapshots_;
  if (flow_ != Flow::kSnapshot || unreported_snapshots_ > 0) return;
  restart(Flow::kProbing, std::max(match_, delivered));
  commit_sent_ = delivered;
  is_check_due_ = false;
}

// The first probe after a snapshot waits for a response of any kind.
void Cursor::resume_probing() {
  if (flow_ == Flow::kProbing && !is_probe_outstanding_) is_check_due_ = true;
}

}  // namespace raft
