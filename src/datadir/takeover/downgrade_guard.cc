#include "datadir/takeover/downgrade_guard.h"

#include "base/log.h"
#include "discovery/bootstrap.h"
#include "io/tree.h"

namespace datadir {
namespace {

constexpr std::string_view kGuardText =
    "member/snap/db is missing or out of date, so an older etcd cannot start from this data directory.\n"
    "Run `etcdutl migrate --data-dir DIR --target-version X.Y` of the newer etcd, with the cluster version 3.5 or 3.6.\n"
    "Or start the newer etcd again and stop it with SIGTERM; during a downgrade, wait until the cluster version is lowered.\n"
    "Both write the database and remove this directory. Delete it by hand if Go etcd has run here since.\n";

// A new cluster reports 3.0 until all members have answered; that is no sign of older members.
bool admits_older_members(std::string_view cluster_version) {
  const std::optional<discovery::MinorVersion> version = discovery::parse_minor_version(cluster_version);
  return version && *version >= discovery::MinorVersion{3, 5} && *version < *discovery::parse_minor_version(cluster::kVersion);
}

void place_guard(io::Disk& disk, const std::string& snap_dir) {
  const std::string dir = io::join(snap_dir, kDowngradeGuardName), file = io::join(dir, "README");
  const base::Result<bool> exists = io::exists(disk, file);
  if (exists.ok() && *exists) return;
  base::Status placed = io::make_dirs(disk, dir);
  if (placed.ok()) placed = io::write_file_durably(disk, file, kGuardText);
  if (!placed.ok()) base::log::warn("failed to create the downgrade guard", {{"path", dir}, {"error", placed}});
}

}  // namespace

void update_downgrade_guard(io::Disk& disk, const cluster::Config& config, const cluster::Membership& membership) {
  if (!membership.downgrade_target().empty()) return place_guard(disk, config.snap_dir());
  if (!admits_older_members(membership.cluster_version())) remove_downgrade_guard(disk, config.snap_dir());
}

void guard_before_snapshot(io::Disk& disk, const cluster::Config& config, const cluster::Membership& membership) {
  guard_before_snapshot(disk, config, membership.cluster_version());
}

void guard_before_snapshot(io::Disk& disk, const cluster::Config& config, std::string_view cluster_version) {
  if (admits_older_members(cluster_version)) place_guard(disk, config.snap_dir());
}

bool has_downgrade_guard(io::Disk& disk, const std::string& snap_dir) {
  const base::Result<bool> exists = io::exists(disk, io::join(snap_dir, kDowngradeGuardName));
  return !exists.ok() || *exists;
}

void remove_downgrade_guard(io::Disk& disk, const std::string& snap_dir) {
  if (!has_downgrade_guard(disk, snap_dir)) return;
  const std::string dir = io::join(snap_dir, kDowngradeGuardName);
  base::Status removed = io::remove_tree(disk, dir);
  if (removed.ok()) removed = disk.sync_dir(snap_dir);
  if (!removed.ok()) base::log::warn("failed to remove the downgrade guard", {{"path", dir}, {"error", removed}});
}

}  // namespace datadir
