// Bounds for extreme flag values. A value that would overflow, spin or lose data is refused, or clamped to the nearest one with
// the intended effect. Pure except for logging.
#pragma once

#include <chrono>

#include "base/clock.h"
#include "base/status.h"
#include "cluster/config.h"

namespace cluster {

// Longer times mean "never". Sums of a few of them still fit into a Duration.
inline constexpr base::Duration kDurationMax = std::chrono::hours(24 * 3650);
// A shorter period would compact what clients have just written.
inline constexpr base::Duration kCompactionPeriodMin = std::chrono::seconds(1);

// Call it after the compaction retention is parsed. kInvalidArgument names the flag.
base::Status enforce_limits(Config& config);

}  // namespace cluster
