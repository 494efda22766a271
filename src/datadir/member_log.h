// A member's log while it is closed. Defined in data_dir.cc.
#pragma once

#include "base/ids.h"
#include "cluster/config.h"
#include "io/disk.h"
#include "storage/wal/wal.h"

namespace datadir {

// Creates and closes a log that has only the two ids.
base::Status create_empty_log(const cluster::Config& config, io::Disk& disk, base::NodeId self, uint64_t cluster_id);

// Reads the log from its newest snapshot on, without repairing its tail. Returns the error of reading, or that of `visit`.
base::Status visit_log(const cluster::Config& config, io::Disk& disk, const storage::Wal::Judge& visit);

}  // namespace datadir
