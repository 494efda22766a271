#include "datadir/staged_restore.h"

#include "base/log.h"
#include "datadir/auto_start/volume.h"
#include "datadir/repair/set_aside.h"
#include "io/tree.h"
#include "storage/wal/wal.h"

namespace datadir {
namespace {

using base::Result;
using base::Status;

// A restored log has one segment, so it moves in one step.
Status replace_separate_log(const cluster::Config& config, io::Disk& disk) {
  const std::string staged = io::join(config.wal_dir, kStagedLogName);
  const Result<bool> is_staged = storage::Wal::exists(disk, staged);
  if (!is_staged.ok()) return is_staged.status();
  if (*is_staged) {
    if (Status moved = auto_start::set_member_aside(config, disk); !moved.ok()) return moved;
    const Result<std::vector<std::string>> names = disk.list(staged);
    if (!names.ok()) return names.status();
    for (const std::string& name : *names) {
      if (!name.ends_with(".wal")) continue;
      Status moved = disk.rename(io::join(staged, name), io::join(config.wal_dir, name));
      if (moved.ok()) moved = disk.sync_dir(config.wal_dir);
      if (!moved.ok()) return moved;
    }
  }
  return io::remove_tree(disk, staged);
}

Status swap_in(const cluster::Config& config, io::Disk& disk, const std::string& staged) {
  if (Status moved = config.wal_dir.empty() ? Status() : replace_separate_log(config, disk); !moved.ok()) return moved;
  const Result<bool> has_old = io::exists(disk, config.member_dir());
  if (!has_old.ok()) return has_old.status();
  if (*has_old) {
    const Result<std::string> aside = set_aside(disk, config.member_dir());
    if (!aside.ok()) return aside.status();
    base::log::warn("set the old data aside", {{"path", *aside}});
  }
  const Status moved = disk.rename(staged, config.member_dir());
  return moved.ok() ? disk.sync_dir(config.data_dir) : moved;
}

}  // namespace

Status finish_staged_restore(const cluster::Config& config, io::Disk& disk) {
  const std::string staged = io::join(config.data_dir, kStagedMemberName);
  // Opening the data directory reports why it cannot be examined.
  if (!disk.stat(staged).ok()) return {};
  base::log::info("putting the restored data in place", {{"path", staged}});
  const Status done = swap_in(config, disk, staged);
  return done.ok() ? done : done.with_context("cannot put " + staged + " in place");
}

}  // namespace datadir
