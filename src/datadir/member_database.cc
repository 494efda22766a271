#include "datadir/member_database.h"

#include "base/log.h"
#include "datadir/received_database.h"
#include "datadir/snapshot_file.h"
#include "storage/bolt/database_engine.h"
#include "storage/wal/wal.h"

namespace datadir {
namespace {

using base::Result;
using base::Status;

Result<StoreHead> head_of_database(io::Disk& disk, const std::string& path) {
  const auto engine = storage::bolt::DatabaseEngine::open_unchecked(disk, path);
  return engine.ok() ? read_store_head(**engine) : engine.status().with_context("cannot take over " + path);
}

}  // namespace

Result<StoreHead> MemberDatabase::head() const { return head_of_database(disk_, path_); }

Result<StoreHead> MemberDatabase::outdated_head() const { return head_of_database(disk_, outdated_path()); }

bool MemberDatabase::is_snapshot_file() const {
  const Result<io::FileInfo> info = disk_.stat(path_);
  return info.ok() && has_digest(info->size_bytes);
}

DatabaseFile MemberDatabase::replacement() const {
  return {.path = path_, .unfinished = io::join(io::parent(path_), kUnfinishedDatabase), .has_digest = false};
}

void MemberDatabase::set_aside_unless_own(base::NodeId self, base::Index last) const {
  const Result<StoreHead> found = head();
  if (!found.ok() || found->index > last || !found->members.contains(self) || is_snapshot_file()) set_aside();
}

bool MemberDatabase::set_aside() const {
  if (disk_.stat(path_).status().code() == base::Code::kNotFound) return false;
  const Result<StoreHead> found = head();
  const bool is_empty = found.ok() && !found->holds_data();
  Status moved = is_empty ? disk_.unlink(path_) : disk_.rename(path_, outdated_path());
  if (moved.ok()) moved = disk_.sync_dir(io::parent(path_));
  if (!moved.ok()) {
    base::log::warn("failed to rename the database of Go etcd, which is outdated from now on",
                    {{"path", path_}, {"error", moved}});
  } else if (!is_empty) {
    base::log::info("renamed the database of Go etcd, which is outdated from now on", {{"path", outdated_path()}});
  }
  return moved.ok();
}

bool MemberDatabase::log_reaches_outdated(const std::string& wal_dir) const {
  const Result<StoreHead> outdated = outdated_head();
  if (!outdated.ok()) return false;
  const Result<storage::WalSnapshot> snapshot = storage::Wal::newest_snapshot(disk_, wal_dir);
  return snapshot.ok() && snapshot->index <= outdated->index;
}

}  // namespace datadir
