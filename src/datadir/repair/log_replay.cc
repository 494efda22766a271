#include "datadir/repair/log_replay.h"

#include <algorithm>
#include <iterator>
#include <vector>

#include "storage/wal/wal.h"

namespace datadir {

base::Term OlderEntries::term_at(base::Index index) const {
  const auto later = terms_.upper_bound(index);
  return later == terms_.begin() || index > last_ ? base::Term(0) : std::prev(later)->second;
}

void OlderEntries::add(base::Index index, base::Term term) {
  terms_.erase(terms_.lower_bound(index), terms_.end());
  if (index >= applied_ && (terms_.empty() || terms_.rbegin()->second != term)) terms_[index] = term;
  last_ = index;
}

// An entry with the index and term of a snapshot proves that all entries before it were committed (Raft 5.3). No leader writes
// in term 1, so a snapshot of that term comes from a restore.
base::Result<OlderEntries> OlderEntries::find(io::Disk& disk, const std::string& wal_dir, base::Index applied,
                                              const storage::WalSnapshot& snapshot) {
  const base::Status incomplete(
      base::Code::kDataLoss, "the log in " + wal_dir + " does not reach back to entry " + std::to_string(applied.value() + 1));
  OlderEntries found(disk, wal_dir, applied);
  std::map<base::Index, base::Term> snapshots{{snapshot.index, snapshot.term}};
  const auto on_entry = [&](const storage::WalEntry& entry) -> base::Result<bool> {
    const bool continues = entry.index <= applied || (!found.terms_.empty() && entry.index <= found.last_ + 1);
    if (!continues) return incomplete;
    found.add(entry.index, entry.term);
    return entry.index == snapshot.index && entry.term == snapshot.term;
  };
  const auto on_snapshot = [&](const storage::WalSnapshot& record) {
    if (record.index > applied && record.index < snapshot.index) snapshots[record.index] = record.term;
    // A received one takes the place of the entries, and the empty one begins the log.
    if (record.index == applied && (found.terms_.empty() || found.term_at(applied) != record.term))
      found.add(applied, record.term);
  };
  const base::Status read = storage::Wal::scan(disk, wal_dir, applied, {on_entry, on_snapshot});
  if (!read.ok()) return read.code() == base::Code::kNotFound ? incomplete : read;
  const auto is_logged = [&](const auto& one) { return one.second > base::Term(1) && found.term_at(one.first) == one.second; };
  if (!std::ranges::all_of(snapshots, is_logged)) return incomplete;
  return found;
}

// Two entries with the same index and term are equal, so the first that is found will do.
base::Status OlderEntries::for_each(const std::function<void(const storage::WalEntry&)>& visit) const {
  base::Index visited = applied_;
  const auto on_entry = [&](const storage::WalEntry& entry) -> base::Result<bool> {
    if (entry.index != visited + 1 || entry.term != term_at(entry.index)) return false;
    visit(entry);
    visited = entry.index;
    return visited == last_;
  };
  return storage::Wal::scan(*disk_, wal_dir_, applied_, {on_entry, [](const storage::WalSnapshot&) {}});
}

}  // namespace datadir
