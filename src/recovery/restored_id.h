// Gives a restored cluster a random id, so that the transport keeps the volumes of other histories out.
//
// Members that were restored together each draw an id, and take a better one (decision.h) for as long as their logs have no new
// entry. That is safe: such a member has acknowledged nothing, it keeps its term and vote, and a quorum that has stored an
// entry never changes its id, so only one id can ever commit. Blocking and atomic.
#pragma once

#include <cstdint>

#include "base/ids.h"
#include "base/status.h"
#include "cluster/config.h"
#include "io/disk.h"

namespace recovery {

// kFailedPrecondition unless the log is as a restore has left it.
base::Status rename_restored_cluster(const cluster::Config& config, io::Disk& disk, uint64_t cluster_id);

}  // namespace recovery
