// Reads the log from an older snapshot than its newest. A repair needs this when the store that it could get is behind: the
// only sound peer lags, or there is no store at all and the whole log is applied again. Blocking.
#pragma once

#include <memory>
#include <utility>

#include "cluster/config.h"
#include "io/disk.h"
#include "storage/wal/wal.h"

namespace datadir {

// Reads it from the newest snapshot at or below `applied`. kDataLoss unless the entries from there on are the cluster's whole
// history: segments may be purged, a received snapshot leaves a gap, and a restore brings data that no entry describes.
base::Result<storage::Wal::Read> read_log_for_replay(const cluster::Config& config, io::Disk& disk, base::Index applied);

}  // namespace datadir
