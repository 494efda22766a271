// Runs an event loop on the calling thread, for the commands and the steps of a start that wait for a result.
#pragma once

#include <asio.hpp>
#include <functional>
#include <optional>
#include <utility>

#include "base/clock.h"
#include "base/verify.h"
#include "net/spawn.h"

namespace net {

// Runs handlers until `is_done()` or the deadline, and returns `is_done()`. The condition is checked after each handler.
// REQUIRES: the loop is not running.
bool run_until(asio::io_context& loop, const std::function<bool()>& is_done, base::Instant deadline = base::Instant::max());
bool run_until(asio::io_context& loop, const std::function<bool()>& is_done, base::Duration timeout);
// Until it is reset to null, run_until() on this thread calls `idle` where it would block.
void set_idle_hook_for_test(void (*idle)());

namespace detail {
template <typename Value>
asio::awaitable<void> store_result(asio::awaitable<Value> work, std::optional<Value>* result) {
  result->emplace(co_await std::move(work));
}
}  // namespace detail

// Runs `work`, and the loop until it has nothing left to do. REQUIRES: the loop has not run before.
template <typename Value>
Value run_blocking(asio::io_context& loop, const char* name, asio::awaitable<Value> work) {
  std::optional<Value> result;
  spawn(loop.get_executor(), name, detail::store_result(std::move(work), &result));
  loop.run();
  VERIFY(result.has_value());
  return std::move(*result);
}

}  // namespace net
