// An older etcd replays the log from its newest snapshot, and panics at the entry that once raised the cluster version above
// its own. A running member therefore takes a snapshot when the version is lowered. This takes it for a member that stopped or
// crashed before that snapshot was recorded. Blocking.
#pragma once

#include <string>
#include <vector>

#include "base/status.h"
#include "io/disk.h"
#include "storage/engine.h"
#include "storage/wal/wal.h"

namespace offline {

// Records a snapshot at the store's last applied entry if the log still holds an applied entry with a higher cluster version
// than the store's. Does nothing otherwise, or if `wal_dir` has no log. REQUIRES: the member is stopped.
base::Status snapshot_after_downgrade(io::Disk& disk, storage::Engine& store, const std::string& wal_dir,
                                      const std::string& snap_dir);

// Whether a downgrade is enabled. A member that was killed may have the request only in the entries that it has `not_applied`.
bool is_downgrading(storage::Engine& store, const base::Result<std::vector<storage::WalEntry>>& not_applied);

}  // namespace offline
