// Time comes in through a constructor: the real clock here, a virtual one in the simulator.
#pragma once

#include <chrono>
#include <cstdint>
#include <ctime>

namespace base {

using Duration = std::chrono::nanoseconds;
// Longer times mean "never". Sums of a few of them still fit into a Duration.
inline constexpr Duration kDurationMax = std::chrono::hours(24 * 3650);
// Monotonic: time since an arbitrary start; never jumps back.
using Instant = std::chrono::time_point<std::chrono::steady_clock, Duration>;

class Clock {
 public:
  virtual ~Clock() = default;
  virtual Instant now() const = 0;
  // Nanoseconds since 1970 (UTC): for ids, logs and certificates, never for deadlines.
  virtual int64_t unix_ns() const = 0;
  // Of the calling thread, since an arbitrary start. A thread in virtual time is never preempted.
  virtual Duration thread_cpu_time() const { return now().time_since_epoch(); }
};

class RealClock final : public Clock {
 public:
  Instant now() const override { return std::chrono::time_point_cast<Duration>(std::chrono::steady_clock::now()); }
  int64_t unix_ns() const override {
    return std::chrono::duration_cast<Duration>(std::chrono::system_clock::now().time_since_epoch()).count();
  }
  // A system call, unlike the others.
  Duration thread_cpu_time() const override {
    timespec time{};
    (void)::clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
    return std::chrono::seconds(time.tv_sec) + std::chrono::nanoseconds(time.tv_nsec);
  }
};

}  // namespace base
