// A range of committed entries in the WAL, which is read one entry at a time, so that its size does not matter. Blocking; the
// member may write to the WAL meanwhile.
//
// The WAL also has entries that a later leader replaced. find() therefore reads up to an entry that is known to be committed,
// and notes the terms of the entries that lead to it. An index and a term identify an entry (Raft 5.3), so read() can then
// skip all others.
#pragma once

#include <functional>
#include <span>
#include <string>
#include <vector>

#include "base/status.h"
#include "io/disk.h"
#include "raft/types.h"
#include "storage/wal/wal.h"

namespace backup {

struct WalLocation {
  io::Disk* disk = nullptr;
  std::string dir;
  storage::WalCursor cursor = {};  // where an earlier range ended; it saves reading a segment from its start
};

class WalRange {
 public:
  // The range from `first` to one of `ends`: the earliest that gives it `bytes_wanted`, or else the last. `ends` are committed
  // entries in ascending order. Errors: kNotFound if the WAL lacks some of the range; kDataLoss. REQUIRES: an end.
  static base::Result<WalRange> find(WalLocation wal, base::Index first, std::span<const raft::EntryId> ends,
                                     uint64_t bytes_wanted);

  // Visits the entries in order; an error of `visit` ends that. Errors: as find(), if segments were purged meanwhile.
  base::Status read(const std::function<base::Status(const raft::Entry&)>& visit) const;
  raft::EntryId last() const { return {term_of(next_ - 1), next_ - 1}; }
  const storage::WalCursor& end_cursor() const { return end_cursor_; }

 private:
  WalRange(WalLocation wal, base::Index first) : wal_(std::move(wal)), first_(first), next_(first) {}
  base::Term term_of(base::Index index) const;
  void truncate_from(base::Index index);

  WalLocation wal_;
  base::Index first_, next_;
  std::vector<raft::EntryId> term_starts_;  // the range's first entry of each term
  storage::WalCursor end_cursor_;
};

}  // namespace backup
