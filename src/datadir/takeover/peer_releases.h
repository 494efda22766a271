// Refuses to enter a cluster in which a member runs a release that cannot share a log with us (cluster/go_releases.h). Both
// checks run before anything is written. Members that do not answer are ignored, so a cluster that was stopped as a whole can
// always be taken over. A restart is not checked, because a refusal could cost the quorum; member/versions/release_monitor.h
// reports such members instead. With a null `ask`, no member answers. Blocking.
#pragma once

#include "cluster/config.h"
#include "cluster/go_releases.h"
#include "datadir/found_store.h"
#include "discovery/bootstrap.h"
#include "storage/backend.h"
#include "storage/wal/wal.h"

namespace datadir {

// Whether the store has authentication enabled, and an alarm.
base::Result<cluster::ClusterUse> read_cluster_use(const storage::Backend& rows);

// For the takeover of a Go etcd's database; accepts any other store. kFailedPrecondition names the release to upgrade to.
// `members` are asked, or if there are none, those of the database's rows. Also logs the settings that this Go etcd ignored
// (cluster/leftover_settings.h).
base::Status check_releases_for_takeover(io::Disk& disk, const cluster::Config& config, const discovery::PeerGetter& ask,
                                         const FoundStore& store, std::vector<cluster::Member> members,
                                         const storage::WalContents& log);

// For a new member of a running cluster; accepts a founder. If a member's release is unsafe with authentication, the client
// ports are asked whether it is enabled. Errors as above.
base::Status check_releases_for_join(const cluster::Config& config, const discovery::PeerGetter& ask,
                                     const discovery::Bootstrap& identity);

}  // namespace datadir
