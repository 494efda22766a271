// Reconciles the member rows of a store with Raft's configuration. etcd 3.6 and older take their voters from the log, so a
// database may list members that Raft never knew, for example after --force-new-cluster or a restore (old_tools.h). Counting
// them as voters would cost the quorum. Such rows also arrive in snapshots from Go members, so this runs at every start.
// Both functions leave their changes pending in `rows`. Blocking.
#pragma once

#include <map>
#include <set>
#include <string>

#include "base/status.h"
#include "cluster/config.h"
#include "datadir/store_head.h"
#include "io/disk.h"
#include "storage/backend.h"
#include "storage/wal/wal.h"

namespace datadir {

// Deletes each member row that the log does not know as of the entry that `head` names, and returns those rows.
// kDataLoss: Raft's configuration has a member without a row; going on without it would lower the quorum, which only
// --force-new-cluster may do.
base::Result<std::map<base::NodeId, std::string>> drop_stale_members(storage::Backend& rows, const StoreHead& head,
                                                                     io::Disk& disk, const cluster::Config& config,
                                                                     const storage::WalContents& log);

// For a peer's database that is ahead of our log, which knows the members `known`. Any other row may be that of a new member,
// so this deletes only those that provably are of another cluster. `has_new_members`: its confState row is sure to name
// every member that was added after `known`.
base::Status drop_foreign_members(storage::Backend& rows, const std::set<base::NodeId>& known, bool has_new_members = false);

void log_stale_member(base::NodeId id, const std::string& row);

}  // namespace datadir
