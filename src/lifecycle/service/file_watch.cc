#include "lifecycle/service/file_watch.h"

#include <sys/stat.h>

#include "base/log.h"
#include "storage/wal/wal.h"

namespace lifecycle {

FileSizes list_member_files(const cluster::Config& config) {
  io::RealDisk disk;
  FileSizes files;
  for (const std::string& dir : {config.member_dir(), config.paths().store(), config.snap_dir(), config.effective_wal_dir()}) {
    const base::Result<std::vector<std::string>> names = disk.list(dir);
    if (!names.ok()) continue;
    for (const std::string& name : *names) {
      const std::string path = io::join(dir, name);
      if (const base::Result<io::FileInfo> info = disk.stat(path); info.ok()) files[path] = info->size_bytes;
    }
  }
  return files;
}

FileWatch::FileWatch(const cluster::Config& config, base::Loop& loop, base::Worker& worker,
                     std::shared_ptr<io::HeldDirectories> directories)
    : loop_(loop),
      worker_(worker),
      directories_(std::move(directories)),
      wal_dir_(config.effective_wal_dir()),
      store_dir_(config.paths().store()),
      lock_id_(identify(directories_->locate(store_dir_ + "/LOCK"))) {}

base::Result<FileWatch::FileId> FileWatch::identify(const io::HeldDirectories::Place& place) {
  struct stat info{};
  if (::fstatat(place.fd(), place.name(), &info, 0) == 0) return FileId(info.st_dev, info.st_ino);
  return base::Status(base::Code::kUnavailable, place.path);
}

base::Status FileWatch::check() const {
  const auto lost = [](const std::string& what) { return base::Status(base::Code::kDataLoss, what + " while the member ran"); };
  io::RealDisk held(directories_), by_path;
  // The next start would use the files that are at the paths now. An empty directory there replaces nothing.
  const base::Result<FileId> lock_id = identify({nullptr, store_dir_ + "/LOCK"});
  if (lock_id.ok() && lock_id_.ok() && *lock_id != *lock_id_) return lost("the store " + store_dir_ + " was replaced");
  if (directories_->is_replaced(wal_dir_)) {
    const base::Result<bool> has_other_log = storage::Wal::exists(by_path, wal_dir_);
    if (has_other_log.ok() && *has_other_log) return lost("the log in " + wal_dir_ + " was replaced");
  }
  if (const base::Result<bool> has_log = storage::Wal::exists(held, wal_dir_); has_log.ok() && !*has_log) {
    return lost("the log in " + wal_dir_ + " disappeared");
  }
  // A lock file that was removed by hand loses no data.
  const base::Result<bool> has_store = io::exists(held, store_dir_ + "/CURRENT");
  return has_store.ok() && !*has_store ? lost(store_dir_ + "/CURRENT disappeared") : base::Status();
}

void FileWatch::start(std::function<void(const base::Status&)> on_loss) {
  on_loss_ = std::move(on_loss);
  schedule();
}

void FileWatch::schedule() {
  struct Findings {
    base::Status in_place, intact;
  };
  loop_.after(kFileCheckInterval, [this] {
    const auto found = std::make_shared<Findings>();
    const auto report = [this, found] {
      if (!found->intact.ok()) return on_loss_(found->intact);
      log_move(found->in_place);
      schedule();
    };
    // In this order, so that a deletion in between is not taken for a move.
    worker_.submit([this, found] { *found = {directories_->check_in_place(), check()}; }, report);
  });
}

void FileWatch::log_move(const base::Status& in_place) {
  if (std::exchange(is_moved_, !in_place.ok()) == !in_place.ok()) return;
  if (in_place.ok()) return base::log::info("the member's files are back at their path", {base::log::shown()});
  base::log::error("the member's files were moved; it keeps using them, but a restart will not find them",
                   {{"error", in_place}, base::log::shown()});
}

}  // namespace lifecycle
