#include "datadir/restore_placeholder.h"

namespace datadir {

RestorePlaceholder::RestorePlaceholder(io::Disk& disk, const std::string& data_dir)
    : disk_(disk), path_(io::join(data_dir, "member")) {
  is_owner_ = io::make_dirs(disk, data_dir).ok() && disk.open(path_, io::OpenMode::kCreateNew).ok();
  if (is_owner_) (void)disk.sync_dir(data_dir);
}

RestorePlaceholder::~RestorePlaceholder() {
  if (is_owner_ && is_restore_placeholder(disk_, path_)) (void)disk_.unlink(path_);
}

bool is_restore_placeholder(io::Disk& disk, const std::string& member_dir) {
  const base::Result<io::FileInfo> info = disk.stat(member_dir);
  return info.ok() && !info->is_dir && info->size_bytes == 0;
}

base::Status replace_placeholder(io::Disk& disk, const std::string& from, const std::string& member_dir,
                                 const Exchange& exchange) {
  if (exchange) {
    base::Status exchanged = exchange(from, member_dir);
    if (exchanged.ok()) (void)disk.unlink(from);
    if (exchanged.code() != base::Code::kUnimplemented) return exchanged;
  }
  const base::Status removed = disk.unlink(member_dir);
  return removed.ok() ? disk.rename(from, member_dir) : removed;
}

}  // namespace datadir
