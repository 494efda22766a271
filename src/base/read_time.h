// Time limits for work that reads a whole store and cannot report its progress, such as a hash on another member.
#pragma once

#include <chrono>
#include <cstdint>

#include "base/clock.h"

namespace base {

// How long a slow and busy disk may take to read `bytes`. Add it to the time limit that a small store has.
constexpr Duration read_time_max(uint64_t bytes) {
  constexpr uint64_t kBytesPerSecondMin = 4u << 20;
  constexpr uint64_t kSecondsMax = 30 * 24 * 3600;  // for a size that another member reports wrongly
  const uint64_t seconds = bytes / kBytesPerSecondMin;
  return std::chrono::seconds(seconds < kSecondsMax ? seconds : kSecondsMax);
}

}  // namespace base
