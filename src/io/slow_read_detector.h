// Guesses from the duration of recent reads whether the next one will wait for the disk. It is for file systems that cannot
// tell: overlayfs, tmpfs, FUSE, ZFS, and all on kernels before 4.14. Any thread; a lost update is harmless.
//
// Three slow reads close together raise the alarm, so a preempted thread does not. It stays raised while more than one read in
// kSlowReadPoints is slow.
#pragma once

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstddef>

namespace io {

class SlowReadDetector {
 public:
  // A read from memory takes less than this, plus a nanosecond per byte.
  static constexpr std::chrono::microseconds kSlowRead{200};

  void record(size_t bytes, std::chrono::nanoseconds took) {
    const bool is_slow = took > kSlowRead + std::chrono::nanoseconds(bytes);
    const int points = points_.load(std::memory_order_relaxed);
    if (!is_slow && points == 0) return;
    points_.store(is_slow ? std::min(points + kSlowReadPoints, kPointsMax) : points - 1, std::memory_order_relaxed);
  }
  bool expects_slow_read() const { return points_.load(std::memory_order_relaxed) > 2 * kSlowReadPoints; }

 private:
  static constexpr int kSlowReadPoints = 32, kPointsMax = 8 * kSlowReadPoints;  // a fast read takes one off
  std::atomic<int> points_{0};
};

}  // namespace io
