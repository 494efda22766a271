// Finds the records that follow the last damage in a log. They alone decide the hard state and all entries from their first one
// on, because a later record replaces what an earlier one said. No byte is corrected: a record counts only if its checksum
// continues that of the record before it. Takes no lock, changes nothing, and holds one window of a file in memory. Blocking.
//
// Where damage hides the boundaries of records, what looks like records may lie inside a value or be left from an earlier use
// of the file. Such entries count only if they are later than all that were found at known boundaries, and if nothing but zeros
// follows their last record. A value is always followed by the rest of its own record.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <string>

#include "io/disk.h"
#include "storage/raft_state.h"
#include "storage/wal/wal.h"

namespace storage::wal {

// Of the entries before the wanted ones, at most this much is kept for a backup or a follower that lags.
inline constexpr uint64_t kTailExtraBytes = 32u << 20;

struct Tail {
  std::string metadata;  // from the head of any segment; empty: all are damaged
  std::optional<HardState> state;
  std::optional<base::Index> before;  // the log consists of `entries` from the one after this on; nullopt: nothing is known
  std::deque<WalEntry> entries;
  WalEnd end;

  base::Index last() const { return entries.empty() ? before.value_or(base::Index(0)) : entries.back().index; }
  // Whether it holds all that the log says beyond the entry `applied`.
  bool continues(base::Index applied) const {
    if (!state || state->commit > last() || (!entries.empty() && entries.back().term > state->term)) return false;
    return before && *before <= applied && last() >= applied;
  }
};

// The entries after `applied` must be there, and those from `first_kept` on are returned if they are. A block that gives an I/O
// error counts as damage. Errors: those of opening files. REQUIRES: `first_kept` <= `applied`.
base::Result<Tail> read_tail(io::Disk& disk, const std::string& dir, base::Index applied, base::Index first_kept,
                             const WalOptions& options, uint64_t extra_bytes = kTailExtraBytes);

}  // namespace storage::wal
