#include "mvcc/stamps/stamps.h"

#include <algorithm>
#include <utility>

#include "storage/backend.h"

namespace mvcc {
namespace {

constexpr size_t kClockConflictsMax = 16;  // beyond that, the two oldest become one

// The bits of the row's offsets whose revisions are after `revision`.
uint64_t offsets_after(int64_t number, int64_t revision) {
  const int64_t first = std::max<int64_t>(revision + 1 - number * kStampsPerRow, 0);
  return first >= kStampsPerRow ? 0 : UINT64_MAX << static_cast<uint64_t>(first);
}

ClockConflict joined(const ClockConflict& older, const ClockConflict& newer) {
  return {std::min(older.earlier_ms, newer.earlier_ms), std::max(older.later_ms, newer.later_ms), newer.revision};
}

}  // namespace

base::Result<StampTail> read_stamp_tail(const storage::View& view) {
  std::string bytes;
  const base::Result<bool> found = view.get(kStampTailKey, &bytes);
  if (!found.ok()) return found.status();
  return *found ? StampTail::parse(bytes) : StampTail();
}

base::Status Stamps::recover(int64_t revision) {
  base::Result<StampTail> tail = read_stamp_tail(*backend_.view());
  if (!tail.ok()) return tail.status();
  tail_ = std::move(*tail);
  has_changed_ = false;
  // A salvaged store may have lost its last revisions, whose numbers are then used again.
  return keep(tail_.number, ~offsets_after(tail_.number, revision));
}

void Stamps::add(int64_t revision, wire::Stamp stamp) {
  if (stamp.author.size() > kAuthorBytesMax) stamp = {stamp.unix_ms};
  if (stamp == wire::Stamp()) return;
  if (const int64_t number = revision / kStampsPerRow; number != tail_.number) {
    if (!tail_.row.bytes().empty()) backend_.put(stamp_row_key(tail_.number), tail_.row.bytes());
    tail_.row.clear();
    tail_.number = number;
  }
  tail_.row.add(revision % kStampsPerRow, stamp);
  if (stamp.unix_ms > 0) note_time(revision, stamp.unix_ms);
  has_changed_ = true;
}

void Stamps::note_time(int64_t revision, int64_t unix_ms) {
  if (unix_ms >= tail_.latest_ms - wire::kClockToleranceMs) {
    tail_.latest_ms = std::max(tail_.latest_ms, unix_ms);
    return;
  }
  const ClockConflict conflict{unix_ms, std::exchange(tail_.latest_ms, unix_ms), revision};
  std::vector<ClockConflict>& all = tail_.conflicts;
  if (!all.empty() && conflict.earlier_ms <= all.back().later_ms && all.back().earlier_ms <= conflict.later_ms) {
    all.back() = joined(all.back(), conflict);
    return;
  }
  all.push_back(conflict);
  if (all.size() <= kClockConflictsMax) return;
  all[1] = joined(all[0], all[1]);
  all.erase(all.begin());
}

void Stamps::flush() {
  if (std::exchange(has_changed_, false)) backend_.put(kStampTailKey, tail_.encode());
}

std::shared_ptr<const storage::View> Stamps::view() {
  flush();
  return backend_.view();
}

void Stamps::forget_conflicts_up_to(int64_t revision) {
  const auto is_compacted = [revision](const ClockConflict& conflict) { return conflict.revision < revision; };
  if (std::erase_if(tail_.conflicts, is_compacted) > 0) has_changed_ = true;
}

void Stamps::write(const StampRowChange& change) {
  const std::string key = stamp_row_key(change.number);
  change.bytes.empty() ? backend_.erase(key) : backend_.put(key, change.bytes);
}

base::Status Stamps::keep(int64_t number, uint64_t kept) {
  if (number == tail_.number) {
    StampRowBuilder rest(tail_.row.bytes(), kept);
    if (rest.bytes() != tail_.row.bytes()) has_changed_ = true;
    tail_.row = std::move(rest);
    return {};
  }
  std::string row;
  const base::Result<bool> found = backend_.get(stamp_row_key(number), &row);
  if (found.ok() && *found) write({number, StampRowBuilder(row, kept).bytes()});
  return found.status();
}

// --- compaction ---

uint64_t StampSweep::kept_of(int64_t number) const {
  const auto found = kept_.find(number);
  return offsets_after(number, revision_) | (found == kept_.end() ? 0 : found->second);
}

// This visits every row, not only those of dropped versions, because Go etcd compacts a database without erasing stamps.
base::Status StampSweep::read(const storage::View& view, int64_t revision, std::deque<StampRowChange>& changes) {
  const int64_t end = std::min({revision / kStampsPerRow, revision_ / kStampsPerRow + 1, tail_number_});
  if (next_number_ >= end) return {};
  const std::unique_ptr<storage::EngineIterator> rows = view.iterate();
  for (rows->seek(stamp_row_key(next_number_)); rows->valid(); rows->next()) {
    const int64_t number = stamp_row_number(rows->key());
    if (number < 0 || number >= end) break;
    const StampRowBuilder rest(rows->value(), kept_of(number));
    if (rest.bytes() != rows->value()) changes.push_back({number, rest.bytes()});
  }
  if (!rows->status().ok()) return rows->status();
  next_number_ = end;
  kept_.erase(kept_.begin(), kept_.lower_bound(end));
  return {};
}

base::Status StampSweep::finish(Stamps& stamps) const {
  const base::Status kept = stamps.keep(tail_number_, kept_of(tail_number_));
  stamps.flush();
  return kept;
}

}  // namespace mvcc
