// Checks the files, folders and URLs that a configuration names as a start does, but writes no file and opens no port.
// Blocking.
#pragma once

#include "base/status.h"
#include "cluster/config.h"

namespace lifecycle {

// `is_new`: the data directory holds no member.
base::Status check_inputs(const cluster::Config& config, bool is_new);

}  // namespace lifecycle
