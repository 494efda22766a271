// Calls a function at a deadline, unless this object is destroyed first. Owner: the loop's thread.
#pragma once

#include <asio.hpp>
#include <functional>
#include <utility>

#include "base/clock.h"
#include "net/lifetime.h"

namespace net {

class Timeout {
 public:
  Timeout(asio::io_context& loop, base::Instant deadline, std::function<void()> on_expiry) : timer_(loop, deadline) {
    timer_.async_wait(lifetime_.guard([expire = std::move(on_expiry)](const asio::error_code& error) {
      if (!error) expire();
    }));
  }

 private:
  asio::steady_timer timer_;
  Lifetime lifetime_;
};

}  // namespace net
