// Makes etcd 3.5 and 3.6 stop with instructions, instead of a panic, when started on a directory without a current database.
//
// member/snap/db is current only after a clean stop or `etcdutl migrate`. After a crash it may be older than the log's
// snapshot, and they panic. At its start each deletes member/snap/db.tmp*, and exits with the file's name if that fails. The
// guard is therefore a non-empty directory of such a name that spells out the missing step. etcd 3.7 ignores it.
// Blocking, but it writes only when the guard appears or goes. Failures are logged: the guard protects no data.
#pragma once

#include <string>
#include <string_view>

#include "cluster/config.h"
#include "cluster/membership.h"
#include "io/disk.h"

namespace datadir {

inline constexpr std::string_view kDowngradeGuardName =
    "db.tmp--database-is-out-of-date--start-the-newer-etcd-again-and-stop-it-cleanly-once-the-cluster-is-downgraded--or-run-"
    "etcdutl-migrate";

// After a change of the cluster version or the downgrade target: places the guard while a downgrade is enabled, and removes it
// when the cluster stays at our version.
void update_downgrade_guard(io::Disk& disk, const cluster::Config& config, const cluster::Membership& membership);
// Before a snapshot is recorded in the log, and after a received one is installed: places the guard if the cluster's version
// still admits older members. Up to then an older etcd can catch up from the database that it finds.
void guard_before_snapshot(io::Disk& disk, const cluster::Config& config, const cluster::Membership& membership);
void guard_before_snapshot(io::Disk& disk, const cluster::Config& config, std::string_view cluster_version);
bool has_downgrade_guard(io::Disk& disk, const std::string& snap_dir);
// After a current database was written.
void remove_downgrade_guard(io::Disk& disk, const std::string& snap_dir);

}  // namespace datadir
