// Bounds for extreme flag values. A value that would overflow, spin or lose data is refused, or clamped to the nearest one with
// the intended effect. Pure except for logging.
#pragma once

#include <chrono>

#include "base/clock.h"
#include "base/status.h"
#include "cluster/config.h"

namespace cluster {

// A shorter period would compact what clients have just written.
inline constexpr base::Duration kCompactionPeriodMin = std::chrono::seconds(1);

// Call it after the compaction retention is parsed. kInvalidArgument names the flag.
base::Status enforce_limits(Config& config);

}  // namespace cluster
