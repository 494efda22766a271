#include "backup/rehearsal/staged_member.h"

#include <filesystem>
#include <memory>
#include <vector>

#include "backup/rehearsal/copied_wal.h"
#include "cluster/paths.h"
#include "datadir/member_database.h"
#include "datadir/takeover/old_tools.h"
#include "etcdserver.pb.h"
#include "io/tree.h"
#include "storage/snap/snap.h"
#include "storage/wal/wal.h"

namespace backup {
namespace {

using base::Code;
using base::Index;
using base::Result;
using base::Status;

Status not_copied(const std::string& what) { return {Code::kNotFound, "copy " + what + " into the WAL folder"}; }

Status wal_not_copied() { return not_copied("all .wal files of one member, and no others,"); }

Result<storage::WalSnapshot> last_snapshot_until(io::Disk& disk, const std::string& wal_dir, Index last) {
  Result<std::vector<storage::WalSnapshot>> records = storage::Wal::valid_snapshots(disk, wal_dir);
  if (!records.ok()) return wal_not_copied();
  std::erase_if(*records, [last](const storage::WalSnapshot& record) { return record.index > last; });
  if (records->empty()) return wal_not_copied();
  return records->back();
}

Status stage_snap_file(io::Disk& disk, const std::string& wal_dir, const storage::WalSnapshot& start,
                       const datadir::StoreHead& head, const std::string& snap_dir) {
  if (start.index == Index(0)) return {};
  for (const std::string& dir : {wal_dir + "/../snap", wal_dir}) {
    const Result<storage::SnapFile> file = datadir::read_snap_file(disk, dir, start);
    if (file.ok()) return storage::SnapDir(disk, snap_dir).save(*file);
  }
  const bool is_read = datadir::lacks_members(start) || datadir::is_before_version(head, 6);
  return is_read ? not_copied("member/snap/" + storage::snap_file_name(start.term, start.index)) : Status();
}

Status stage_log(io::Disk& disk, const std::string& wal_dir, const storage::WalSnapshot& start, Index last, base::NodeId self,
                 const std::string& into) {
  etcdserverpb::Metadata metadata;
  metadata.set_nodeid(self.value());
  const Result<std::unique_ptr<storage::Wal>> log =
      storage::Wal::create(disk, into, metadata.SerializeAsString(), {.no_sync = true});
  if (!log.ok()) return log.status();
  storage::WalBatch batch;
  (*log)->encode({}, {start.term, base::kNoNode, start.index}, &batch, start.index > Index(0) ? &start : nullptr);
  Status written = (*log)->write(batch);
  const auto append = [&](const storage::WalEntry& entry) {
    if (!written.ok()) return;
    (*log)->encode({&entry, 1}, {entry.term, base::kNoNode, entry.index}, &batch);
    written = (*log)->write(batch);
  };
  if (start.index < last && !read_copied_wal(disk, wal_dir, start.index, last, append).ok()) return wal_not_copied();
  return written;
}

}  // namespace

Status stage_member(io::Disk& disk, const std::string& wal_dir, const std::string& snapshot, const datadir::StoreHead& head,
                    base::NodeId self, const std::string& data_dir) {
  const cluster::Paths paths = cluster::Paths::in(data_dir);
  const Result<storage::WalSnapshot> start = last_snapshot_until(disk, wal_dir, head.index);
  Status done = start.ok() ? io::make_dirs(disk, paths.snap()) : start.status();
  if (done.ok()) done = stage_snap_file(disk, wal_dir, *start, head, paths.snap());
  if (done.ok()) done = stage_log(disk, wal_dir, *start, head.index, self, paths.default_wal());
  if (!done.ok()) return done;
  std::error_code error;
  const std::filesystem::path target = std::filesystem::absolute(snapshot, error);
  if (!error) std::filesystem::create_symlink(target, datadir::MemberDatabase(disk, paths.member).path(), error);
  return error ? Status(Code::kUnavailable, "cannot link to " + snapshot + " in " + data_dir + ": " + error.message())
               : Status();
}

}  // namespace backup
