#include "rpc/client/connectivity.h"

#include <algorithm>

#include "base/verify.h"

namespace rpc {

base::Duration Connectivity::on_attempt(base::Instant now, base::Rng& rng) {
  VERIFY(state_ == State::kIdle || state_ == State::kTransientFailure);
  if (state_ == State::kIdle) state_ = State::kConnecting;
  base::Duration wait = kBackoffMin;
  if (backoff_.count() == 0) {
    backoff_ = kBackoffMin;
  } else {
    backoff_ = std::min(backoff_ * 8 / 5, kBackoffMax);
    const base::Duration jitter = backoff_ / 5;
    wait = backoff_ - jitter + base::Duration(static_cast<int64_t>(rng.below(2 * static_cast<uint64_t>(jitter.count()))));
  }
  next_attempt_ = now + wait;
  return std::max(wait, kAttemptTimeoutMin);
}

void Connectivity::on_ready() {
  state_ = State::kReady;
  backoff_ = base::Duration(0);
}

std::optional<base::Instant> Connectivity::on_ended() {
  VERIFY(state_ != State::kIdle);
  if (state_ == State::kReady) {
    state_ = State::kIdle;
    return std::nullopt;
  }
  state_ = State::kTransientFailure;
  return next_attempt_;
}

}  // namespace rpc
