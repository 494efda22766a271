// Reconciles the member rows of a store with Raft's configuration. etcd 3.5 and older did not read those rows, so a database
// may list members that Raft never knew, for example after --force-new-cluster or a restore. Counting them as voters would
// cost the quorum. Such rows also arrive in snapshots from Go members, so this runs at every start. Blocking.
#pragma once

#include "base/status.h"
#include "datadir/data_dir.h"

namespace datadir {

// Deletes and logs each member row that neither the log nor the `confState` row knows as of the store's last applied entry.
// kDataLoss: both name a member that has no row; going on without it would lower the quorum.
base::Status drop_stale_members(const DataDir& data);

}  // namespace datadir
