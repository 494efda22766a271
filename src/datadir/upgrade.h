// Converts what earlier releases left in a data directory, so that no other code needs to know their small files. No version is
// stored: each step is triggered by something that this release never writes, and removes that last. So an upgrade that was
// interrupted is repeated. Blocking.
#pragma once

#include "cluster/config.h"
#include "datadir/locked_file.h"
#include "io/disk.h"

namespace datadir {

// Only reads, and takes no lock. False after upgrade_directory() has succeeded, also if the store is damaged.
base::Result<bool> needs_upgrade(io::Disk& disk, const cluster::Config& config);

// Does nothing unless needs_upgrade(). A tool that only reads passes an io::OverlayDisk. While another process has the store or
// the database open, it changes nothing: `wait` and the errors are those of open_locked(). kDataLoss: the directory holds only
// the note that the member has lost its files, and the member cannot join again by itself.
base::Status upgrade_directory(io::Disk& disk, const cluster::Config& config, const WaitForLock& wait = nullptr);

}  // namespace datadir
