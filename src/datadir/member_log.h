// Creates a member's log before open_data_dir(). Defined in data_dir.cc.
#pragma once

#include "base/ids.h"
#include "cluster/config.h"
#include "io/disk.h"

namespace datadir {

// Creates and closes a log that has only the two ids.
base::Status create_empty_log(const cluster::Config& config, io::Disk& disk, base::NodeId self, uint64_t cluster_id);

}  // namespace datadir
