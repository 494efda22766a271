// Which entries of a timeline belong to a time, although clocks may have been wrong. Blocking.
//
// The order of the entries is certain, their times are not. Where the times go back, one of two clocks was wrong:
//
//   entry   1   2   3   4   5   6   7
//   time   10  20  50  60  30  40  70      3 and 4 were too late, or 5 and 6 too early
//
// Both readings agree before 20 and from 70 on. A time in between is refused, unless one side is more than kClockErrorMin away
// from it, and so is the wrong one. A clock error that leaves the times in order cannot be seen.
#pragma once

#include "backup/archive.h"

namespace backup {

// Members' clocks differ by this much without being wrong.
inline constexpr int64_t kClockSkewMs = 2000;
inline constexpr auto kClockErrorMin = std::chrono::hours(30 * 24);

struct TimeBounds {
  base::Index certain;               // entries up to here belong to the time, whatever their marks say
  base::Index too_late{UINT64_MAX};  // entries from here on do not, whatever the header of a full copy says
};

// `previous_end_ms`: see Heartbeat; 0: none. Reads a few headers for each step of the clock, and skips damaged files. Errors:
// the store's; kOutOfRange, with the times and revisions in doubt.
base::Result<TimeBounds> find_time_bounds(Archive& archive, const Timeline& timeline, int64_t unix_ms, int64_t previous_end_ms);

}  // namespace backup
