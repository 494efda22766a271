// Retention: removes the files that no restore to a recent moment needs. Blocking.
#pragma once

#include "backup/archive.h"

namespace backup {

// Keeps everything that is needed for the moments since `unix_ms`: in each timeline, the newest sound full copy from before
// that time, and all later files. A timeline that had ended by then is removed entirely if a later timeline has such a copy. A
// copy is read completely before anything is removed in its favour. Returns the number of files removed.
// kFailedPrecondition, and nothing is removed, while the cluster is behind its backup (lineage.h).
base::Result<uint64_t> prune(Archive& archive, const Cluster& cluster, int64_t unix_ms);

}  // namespace backup
