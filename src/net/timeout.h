// Calls a function at a deadline, unless this object is destroyed first. Owner: the loop's thread.
#pragma once

#include <asio.hpp>
#include <functional>
#include <utility>

#include "base/clock.h"
#include "net/lifetime.h"
#include "net/timer_wait.h"

namespace net {

class Timeout {
 public:
  Timeout(asio::io_context& loop, base::Instant deadline, std::function<void()> handler) : timer_(loop, deadline) {
    on_expiry(timer_, lifetime_, std::move(handler));
  }

 private:
  asio::steady_timer timer_;
  Lifetime lifetime_;
};

}  // namespace net
