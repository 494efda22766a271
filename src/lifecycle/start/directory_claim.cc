#include "lifecycle/start/directory_claim.h"

#include "base/log.h"
#include "datadir/repair/set_aside.h"
#include "io/real_disk.h"

namespace lifecycle {

base::Status DirectoryClaim::take(const datadir::WaitForLock& wait) {
  if (lock_ != nullptr) return {};
  for (bool is_first = true;; is_first = false) {
    base::Result<std::unique_ptr<io::DirectoryLock>> taken =
        io::DirectoryLock::take(config_.data_dir, io::DirectoryLock::Mode::kShared);
    if (taken.ok()) {
      lock_ = std::move(*taken);
      // A restore may have been killed between its exchange and the sync. A power cut must not undo that once the member has
      // acted on it. Opening the data directory reports why it cannot be written.
      io::RealDisk disk;
      if (!datadir::newest_set_aside(disk, config_.member_dir()).empty()) (void)disk.sync_dir(config_.data_dir);
      return {};
    }
    if (wait && is_first) base::log::info("waiting for a restore to end", {{"data-dir", config_.data_dir}, base::log::shown()});
    if (!wait || !wait()) return {base::Code::kUnavailable, "a restore is running in " + config_.data_dir};
  }
}

}  // namespace lifecycle
