// Converts WAL entries to Raft entries. The data is shared, not copied.
#pragma once

#include <utility>
#include <vector>

#include "raft/types.h"
#include "storage/raft_state.h"

namespace member {

inline raft::Entry to_raft(storage::WalEntry entry) {
  return {static_cast<raft::EntryType>(entry.type), entry.term, entry.index, std::move(entry.data)};
}

inline std::vector<raft::Entry> to_raft(std::vector<storage::WalEntry> entries) {
  std::vector<raft::Entry> out;
  out.reserve(entries.size());
  for (storage::WalEntry& entry : entries) out.push_back(to_raft(std::move(entry)));
  return out;
}

}  // namespace member
