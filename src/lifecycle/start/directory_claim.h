// A member's share of the lock on its data directory, which `etcdutl restore` takes exclusively. A member holds it in every
// step; one that waits holds it only while it decides, and one that has halted writes nothing. Blocking. Owner: core loop.
#pragma once

#include <memory>

#include "cluster/config.h"
#include "datadir/locked_file.h"
#include "io/directory_lock.h"

namespace lifecycle {

class DirectoryClaim {
 public:
  // `config` outlives this.
  explicit DirectoryClaim(const cluster::Config& config) : config_(config) {}

  // Does nothing if it is held. kUnavailable: a restore is running, and `wait` is empty or has given up.
  base::Status take(const datadir::WaitForLock& wait);
  void release() { lock_.reset(); }

 private:
  const cluster::Config& config_;
  std::unique_ptr<io::DirectoryLock> lock_;
};

}  // namespace lifecycle
