// The shell of life.h for a real member: its ports, threads and locks.
#pragma once

#include <stop_token>

#include "cluster/config.h"
#include "lifecycle/embedding/settings.h"

namespace lifecycle {

// Runs a member until it is stopped, fails or is removed. The calling thread becomes its core loop.
void run(cluster::Config config, const Observer& observer, const std::stop_token& stop);

}  // namespace lifecycle
