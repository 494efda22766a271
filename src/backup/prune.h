// Retention: removes the files that no restore to a recent moment needs. Blocking.
//
// Any clock may have been wrong, that of a file's writer or the one that says what time it is now. A full copy counts as old
// only if its time agrees with the order of the copies, and a member's retention counts only time that is known to have passed.
#pragma once

#include "backup/archive.h"

namespace backup {

// Full copies are a day apart while a cluster takes writes. A longer interval may be a jump of the clock.
inline constexpr auto kCopyGapMax = std::chrono::hours(36);

// Keeps everything that is needed for the moments since `unix_ms`: in each timeline, the newest sound full copy from before
// that time, and all later files. A timeline that had ended by then is removed entirely if a later timeline has such a copy. A
// copy is read completely before anything is removed in its favour. Returns the number of files removed. Times after `now_ms`
// are known to be wrong.
// kFailedPrecondition, and nothing is removed, while the cluster is behind its backup (lineage.h).
base::Result<uint64_t> prune(Archive& archive, const Cluster& cluster, int64_t unix_ms, int64_t now_ms = INT64_MAX);

struct Retention {
  int64_t now_ms = 0, keep_ms = 0;
  int64_t observed_ms = 0;  // for this long up to now, the clock has agreed with the monotonic one
};
// The time since which moments must be kept: `keep_ms` before now, or earlier by the intervals that may be jumps.
int64_t retention_start(Archive& archive, const Cluster& cluster, const Retention& retention);

}  // namespace backup
