// Reads where a timeline ends, and compares that end with this member's log.
#pragma once

#include <optional>
#include <string>

#include "backup/coverage.h"
#include "backup/live/log_chunk.h"
#include "raft/log.h"

namespace backup {

struct CopyInfo {
  base::Index index;
  int64_t unix_ms = 0;
  uint64_t bytes = 0;
};

// The end of a timeline, from which a writer continues.
struct Position {
  Header last;                   // of the newest chunk; without one, of the point where the chunks begin
  std::string digest;            // of that chunk; zeros without one
  std::optional<CopyInfo> copy;  // the newest full copy
  uint64_t bytes_since_copy = 0;
  int64_t previous_end_ms = 0;  // see Heartbeat
};

struct Tail {
  Span span;
  bool has_older = false;      // the cluster has an older timeline
  bool is_url_shared = false;  // the URL has other clusters too
  base::Status unreadable;     // why the last file cannot be read; the fields below are then empty
  Position position;
  std::optional<Span> replacement;  // of the cluster that was restored in this timeline's place
  std::string fingerprint;          // of the last `fingerprint_entries` entries; zeros if unknown
  uint64_t fingerprint_entries = 0;
  bool is_in_wal = false;                      // this member's WAL has the last entry's index and term
  std::optional<std::string> wal_fingerprint;  // of the same entries there, if it has them all
};

// Blocking. `age` 0 is the newest timeline, 1 the one before it. nullopt if there is none. A timeline that reaches `live_ms`
// counts as running, and so has no replacement. Errors: the store's.
base::Result<std::optional<Tail>> read_tail(Archive& archive, uint64_t cluster_id, size_t age, int64_t live_ms = 0);
// Blocking. Sets tail.is_in_wal and tail.wal_fingerprint.
void find_in_wal(const WalLocation& wal, Tail& tail);

enum class LogMatch {
  kOurs,     // the tail is part of this member's log, which can continue it
  kForeign,  // another history: this cluster was restored, or another cluster has the same id
  kUnknown,  // the log does not reach back to the tail
};
// REQUIRES: the tail is readable. A tail beyond `applied` counts as foreign, so the member must have caught up after reading
// it.
LogMatch compare_with_log(const Tail& tail, const raft::Log& log, base::Index applied);

}  // namespace backup
