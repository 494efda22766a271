// The process while a member with --initial-cluster-state auto waits (datadir/auto_start): it answers other members on the peer
// port and probes on the metrics port. The client ports stay closed, so that clients use the other members.
#pragma once

#include <cstdint>

#include "base/status.h"
#include "cluster/config.h"

namespace cli {

// Returns when the data directory has a log to start on, with all ports closed again. SIGINT and SIGTERM end the process.
base::Status wait_until_startable(const cluster::Config& config, uint64_t seed);

}  // namespace cli
