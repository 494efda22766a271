// Converts WAL entries to Raft entries. The data is shared, not copied.
#pragma once

#include <utility>
#include <vector>

#include "raft/log.h"
#include "storage/raft_state.h"

namespace member {

inline raft::Entry to_raft(storage::WalEntry entry) {
  return {static_cast<raft::EntryType>(entry.type), entry.term, entry.index, std::move(entry.data)};
}

// The log that consists of those `entries` that follow `start`.
inline raft::Log log_after(raft::EntryId start, std::vector<storage::WalEntry> entries) {
  raft::Log log(start);
  for (storage::WalEntry& entry : entries) {
    if (entry.index > start.index) log.append(to_raft(std::move(entry)));
  }
  return log;
}

}  // namespace member
