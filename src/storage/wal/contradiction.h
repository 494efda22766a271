// A received snapshot may replace a longer log that had diverged. None of that log's entries count then:
//
//   terms of entries 1 to 9   1 1 1 2 2 2 2 2 2        snapshot at 5, term 3        result: no entries after 5
#pragma once

#include <vector>

#include "storage/raft_state.h"

namespace storage::wal {

// Whether `entries`, which start at index `first`, have a different term at the snapshot's index.
inline bool contradicts(const WalSnapshot& snapshot, const std::vector<WalEntry>& entries, base::Index first) {
  if (snapshot.index < first || snapshot.index - first >= entries.size()) return false;
  return entries[snapshot.index - first].term != snapshot.term;
}

}  // namespace storage::wal
