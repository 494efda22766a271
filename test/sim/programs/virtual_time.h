// Lets production code that uses Asio run in virtual time. While a VirtualTime exists, on its thread:
// - std::chrono::steady_clock, and with it every Asio timer and base::RealClock, reads the given clock;
// - an Asio loop that first uses a timer gets no timer descriptor from the kernel, so it checks its timers at each poll;
// - net::run_until pauses the calling fiber where it would block.
// The first two replace library functions at link time. Without a VirtualTime they behave like the originals.
#pragma once

#include "base/clock.h"

namespace sim {

// Objects may be nested; the newest one counts.
class VirtualTime {
 public:
  explicit VirtualTime(const base::Clock& clock);
  ~VirtualTime();
  VirtualTime(const VirtualTime&) = delete;
  VirtualTime& operator=(const VirtualTime&) = delete;

 private:
  const base::Clock* const outer_;
};

}  // namespace sim
