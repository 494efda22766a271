// Detects that the receiver of a transfer has stopped reading, so that the transfer can be aborted. Each transfer pins a view
// of the store, which keeps compacted data on disk, and only a few may run at once. Owner: core loop.
#pragma once

#include <functional>
#include <memory>
#include <utility>

#include "base/loop.h"

namespace member {

inline constexpr base::Duration kStallMax = std::chrono::seconds(30);

class StallDetector : public std::enable_shared_from_this<StallDetector> {
 public:
  // `noticed` runs once, when a wait has lasted kStallMax. It may outlive its creator, so it must hold only weak pointers.
  static std::shared_ptr<StallDetector> watch(base::Loop& loop, std::function<void()> noticed) {
    const std::shared_ptr<StallDetector> made(new StallDetector(loop, std::move(noticed)));
    made->look_at(loop.clock().now() + kStallMax);
    return made;
  }
  // Bracket each wait for the receiver.
  void begin_wait() { since_ = loop_.clock().now(); }
  void end_wait() { since_ = base::Instant::max(); }
  // Must be called when the transfer ends, however it ends.
  void stop() {
    loop_.cancel(timer_);
    noticed_ = nullptr;
  }

 private:
  StallDetector(base::Loop& loop, std::function<void()> noticed) : loop_(loop), noticed_(std::move(noticed)) {}
  void look_at(base::Instant when) {
    timer_ = loop_.at(when, [self = shared_from_this()] { self->look(); });
  }
  void look() {
    if (noticed_ == nullptr) return;
    const base::Instant now = loop_.clock().now();
    if (since_ == base::Instant::max()) return look_at(now + kStallMax);
    if (now - since_ < kStallMax) return look_at(since_ + kStallMax);
    std::exchange(noticed_, nullptr)();
  }

  base::Loop& loop_;
  std::function<void()> noticed_;
  base::Instant since_ = base::Instant::max();  // max: not waiting
  base::TimerId timer_ = base::kNoTimer;
};

}  // namespace member
