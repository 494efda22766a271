// Notices that the log or the store of a running member was deleted or replaced. Writes to the open files would keep
// succeeding, and the member would acknowledge data that no start can find. A directory that was only moved still takes every
// write, so that is logged and is no loss. Owner: core loop.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "base/loop.h"
#include "base/status.h"
#include "cluster/config.h"
#include "io/held_directories.h"
#include "io/real_disk.h"

namespace lifecycle {

inline constexpr base::Duration kFileCheckInterval = std::chrono::seconds(1);

// The sizes of the files that are at the member's paths now. They change while an operator deletes or copies. Blocking.
using FileSizes = std::map<std::string, uint64_t>;
FileSizes list_member_files(const cluster::Config& config);

class FileWatch {
 public:
  // `worker` must be the one that writes the log, so that no check sees a change half done. The references outlive this.
  // REQUIRES: the member has its log and its store open in `directories`.
  FileWatch(const cluster::Config& config, base::Loop& loop, base::Worker& worker,
            std::shared_ptr<io::HeldDirectories> directories);

  // `on_loss` runs at most once.
  void start(std::function<void(const base::Status&)> on_loss);
  // kDataLoss says what is lost. A file that cannot be examined does not count. Blocking; any thread.
  base::Status check() const;

 private:
  using FileId = std::pair<uint64_t, uint64_t>;  // device and inode
  static base::Result<FileId> identify(const io::HeldDirectories::Place& place);
  void schedule();
  void log_move(const base::Status& in_place);

  base::Loop& loop_;
  base::Worker& worker_;
  const std::shared_ptr<io::HeldDirectories> directories_;
  const std::string wal_dir_, store_dir_;
  // The member keeps the store's lock file open, so its inode is not reused.
  const base::Result<FileId> lock_id_;
  std::function<void(const base::Status&)> on_loss_;
  bool is_moved_ = false;
};

}  // namespace lifecycle
