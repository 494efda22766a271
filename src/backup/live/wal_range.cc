#include "backup/live/wal_range.h"

#include <algorithm>

#include "base/verify.h"
#include "member/replication/log_entries.h"

namespace backup {
namespace {

// How far the search goes on after another entry at the last end's index, which a later record might replace.
constexpr uint64_t kReplacedBytesMax = uint64_t{1} << 30;

base::Status missing_entry(base::Index index) {
  return {base::Code::kNotFound, "the WAL lacks entry " + std::to_string(index.value())};
}

}  // namespace

base::Result<WalRange> WalRange::find(WalLocation wal, base::Index first, std::span<const raft::EntryId> ends,
                                      uint64_t bytes_wanted) {
  VERIFY(!ends.empty());
  WalRange range(std::move(wal), first);
  uint64_t bytes = 0, bytes_beyond = 0;
  const auto on_entry = [&](const storage::WalEntry& entry) -> base::Result<bool> {
    if (entry.index > range.next_) return missing_entry(range.next_);
    range.truncate_from(entry.index);
    if (entry.index < first) return false;
    if (range.term_starts_.empty() || range.term_starts_.back().term != entry.term) {
      range.term_starts_.push_back({entry.term, entry.index});
    }
    range.next_ = entry.index + 1;
    const auto end = std::ranges::lower_bound(ends, entry.index, {}, &raft::EntryId::index);
    (end == ends.end() ? bytes_beyond : bytes) += entry.data == nullptr ? 0 : entry.data->size();
    if (bytes_beyond > kReplacedBytesMax) return missing_entry(ends.back().index);
    const bool is_end = end != ends.end() && end->index == entry.index && end->term == entry.term;
    return is_end && (bytes >= bytes_wanted || end + 1 == ends.end());
  };
  // A received snapshot replaces a log that has another term at its index.
  const auto on_snapshot = [&](const storage::WalSnapshot& snapshot) {
    const bool is_inside = snapshot.index >= first && snapshot.index < range.next_;
    if (is_inside && range.term_of(snapshot.index) != snapshot.term) range.truncate_from(first);
  };
  range.end_cursor_ = range.wal_.cursor;
  base::Status scanned =
      storage::Wal::scan(*range.wal_.disk, range.wal_.dir, first, {on_entry, on_snapshot}, &range.end_cursor_);
  if (!scanned.ok()) return scanned;
  return range;
}

base::Status WalRange::read(const std::function<base::Status(const raft::Entry&)>& visit) const {
  base::Index next = first_;
  const auto on_entry = [&](storage::WalEntry entry) -> base::Result<bool> {
    if (entry.index != next || entry.term != term_of(next)) return false;
    if (base::Status visited = visit(member::to_raft(std::move(entry))); !visited.ok()) return visited;
    next = next + 1;
    return next == next_;
  };
  storage::WalCursor cursor = wal_.cursor;
  return storage::Wal::scan(*wal_.disk, wal_.dir, first_, {on_entry, [](const storage::WalSnapshot&) {}}, &cursor);
}

base::Term WalRange::term_of(base::Index index) const {
  VERIFY(index >= first_ && index < next_);
  return std::prev(std::ranges::upper_bound(term_starts_, index, {}, &raft::EntryId::index))->term;
}

void WalRange::truncate_from(base::Index index) {
  while (!term_starts_.empty() && term_starts_.back().index >= index) term_starts_.pop_back();
  next_ = std::max(first_, index);
}

}  // namespace backup
