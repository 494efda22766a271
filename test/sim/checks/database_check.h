// What member/snap/db must hold, told from its rows alone.
#pragma once

#include <map>
#include <string>

#include "base/ids.h"
#include "base/status.h"
#include "cluster/config.h"
#include "io/disk.h"
#include "storage/backend.h"

namespace sim {

using Rows = std::map<std::string, std::string>;

// The rows as they are once the last compaction has finished, without those that say how far the store has got.
Rows rows_after_compaction(const storage::View& view);

struct DatabaseState {
  base::Index index;
  Rows rows;  // after the compaction
};
// kNotFound: there is no file. Any other error is a fault: a wrong checksum, or a log that Go etcd could not continue it with.
base::Result<DatabaseState> read_database(io::Disk& disk, const cluster::Config& config);

}  // namespace sim
