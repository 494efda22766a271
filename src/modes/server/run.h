// The etcd program around an etcd::Server: signals, the service manager, --ready-file and exit codes. Called once the flags are
// checked and the log is set up.
#pragma once

#include <string>

#include "cluster/config.h"

namespace cli {

// Ends the process when the member has ended: by the signal that stopped it, as etcd does (exit code 0 as process 1), or with
// exit code 1 after a failure. Returns only if discovery found the cluster full, and --discovery-fallback is "proxy".
void run(const cluster::Config& config, const std::string& ready_file_path);

}  // namespace cli
