// Spreads background work that nobody waits for over time. All members compact and collect garbage at the same moment, so no
// quorum is free of that work, and at full speed it takes the CPU and the disk from the writes. Pure.
#pragma once

#include <algorithm>
#include <cstdint>
#include <utility>

#include "base/clock.h"

namespace member {

class Pacer {
 public:
  Pacer(base::Duration pause_min, base::Duration pause_max) : pause_min_(pause_min), pause_max_(pause_max) {}

  void begin_step(base::Instant now) { began_ = now; }
  // The pause before the next step. `writes` is any counter that client writes change. While it changes from step to step, the
  // work gets a quarter of the time, unless the pauses would be too long.
  base::Duration end_step(base::Instant now, uint64_t writes) {
    if (std::exchange(writes_, writes) == writes) return pause_min_;
    return std::clamp<base::Duration>(3 * (now - began_), pause_min_, pause_max_);
  }

 private:
  const base::Duration pause_min_, pause_max_;
  base::Instant began_{};
  uint64_t writes_ = 0;
};

}  // namespace member
