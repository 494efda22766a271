// A token bucket for a write rate. It holds at most one second's worth of bytes, and starts full. Pure.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>

#include "base/clock.h"

namespace member {

class WriteBudget {
 public:
  WriteBudget() = default;
  WriteBudget(uint64_t bytes_per_second, base::Instant now)
      : rate_(static_cast<double>(bytes_per_second)), balance_(rate_), updated_(now) {}

  // Whether `bytes` may be written in addition to `pending_bytes`, which are admitted but not charged yet. A write that is
  // larger than the bucket needs a full one.
  bool allows(uint64_t bytes, uint64_t pending_bytes, base::Instant now) const {
    return balance_at(now) - static_cast<double>(pending_bytes) >= std::min(static_cast<double>(bytes), rate_);
  }

  // Charges an applied write. The debt is limited to one second plus `pending_bytes`: this member's own writes are charged in
  // full, but a member that replays hours of the log does not refuse writes for hours afterwards.
  void charge(uint64_t bytes, uint64_t pending_bytes, base::Instant now) {
    const double balance = balance_at(now);
    const double lowest = std::min(balance, -rate_ - static_cast<double>(pending_bytes));
    balance_ = std::max(balance - static_cast<double>(bytes), lowest);
    updated_ = now;
  }

 private:
  double balance_at(base::Instant now) const {
    return std::min(rate_, balance_ + rate_ * std::chrono::duration<double>(now - updated_).count());
  }

  double rate_ = 0;
  double balance_ = 0;  // bytes at updated_; negative: debt
  base::Instant updated_{};
};

}  // namespace member
