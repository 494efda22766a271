// Brings a closed store up to the newest snapshot of its log, from which a start can go on. Holds one entry and one pending
// batch in memory. A kill leaves the store at some entry in between. Blocking.
#pragma once

#include <cstdint>
#include <string>

#include "base/clock.h"
#include "cluster/config.h"
#include "datadir/repair/log_replay.h"
#include "io/disk.h"

namespace recovery {

// REQUIRES: the store in `store_dir` ends at entries.start().
base::Status catch_up_store(const cluster::Config& config, io::Disk& disk, const base::Clock& clock, uint64_t cluster_id,
                            const std::string& store_dir, const datadir::OlderEntries& entries);

}  // namespace recovery
