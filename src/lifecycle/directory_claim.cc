#include "lifecycle/directory_claim.h"

#include "base/log.h"
#include "datadir/upgrade.h"
#include "io/real_disk.h"
#include "recovery/staged_restore.h"

namespace lifecycle {

base::Status DirectoryClaim::take(const datadir::WaitForLock& wait) {
  if (lock_ != nullptr) return {};
  for (bool is_first = true;; is_first = false) {
    base::Result<std::unique_ptr<io::DirectoryLock>> taken =
        io::DirectoryLock::take(config_.data_dir, io::DirectoryLock::Mode::kShared);
    if (taken.ok()) {
      io::RealDisk disk;
      base::Status settled = recovery::settle_interrupted_restore(config_, disk);
      if (settled.ok()) settled = datadir::upgrade_directory(disk, config_, wait);
      if (settled.ok()) lock_ = std::move(*taken);
      return settled;
    }
    if (wait && is_first) base::log::info("waiting for a restore to end", {{"data-dir", config_.data_dir}, base::log::shown()});
    if (!wait || !wait()) return {base::Code::kUnavailable, "a restore is running in " + config_.data_dir};
  }
}

}  // namespace lifecycle
