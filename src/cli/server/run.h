// Runs a member until a signal or a fatal condition ends it. Called by the server command once flags are checked and logs set
// up.
#pragma once

#include "cluster/config.h"

namespace cli {

// Instead of an exit code: discovery found the cluster full, and --discovery-fallback is "proxy".
inline constexpr int kFallsBackToProxy = -1;

// Returns an exit code only if the start fails; the error is logged. Otherwise it ends the process: by the signal that stopped
// it, as etcd does (exit code 0 as process 1).
int run(const cluster::Config& config);

}  // namespace cli
