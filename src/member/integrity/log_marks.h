// Shows whether two members have committed the same entries. Raft takes equal indexes and terms for proof of that, which they
// are not once a majority has gone back to earlier copies.
//
//   u64be first index | u32be mark, for each entry from there on
//
// A mark covers the entry's term, and of a request its size and both ends, where its random id is.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "base/ids.h"
#include "io/disk.h"
#include "raft/log.h"

namespace member {

inline constexpr uint64_t kLogMarksMax = 128u << 10;

// The marks of the entries from `first` to `last` that `log` has, or the newest kLogMarksMax of them.
std::string marks_in_memory(const raft::Log& log, base::Index first, base::Index last);
// The same from the WAL. Empty unless a snapshot record there shows that these are the committed ones. Blocking.
std::string marks_in_files(io::Disk& disk, const std::string& wal_dir, base::Index first, base::Index last);
// Among the entries up to `committed` that both have. nullopt also for malformed marks.
std::optional<base::Index> first_different_entry(const raft::Log& log, base::Index committed, std::string_view marks);
// The same for two lists of marks.
std::optional<base::Index> first_different_mark(std::string_view ours, std::string_view theirs);

}  // namespace member
