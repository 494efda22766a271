#include "net/timer_wait.h"

#include <utility>

#include "net/sys.h"

namespace net {

asio::awaitable<bool> await_expiry(asio::steady_timer& timer) {
  const auto [error] = co_await timer.async_wait(kAwait);
  co_return !error;
}

void on_expiry(asio::steady_timer& timer, const Lifetime& owner, std::function<void()> handler) {
  timer.async_wait(owner.guard([expire = std::move(handler)](const asio::error_code& error) {
    if (!error) expire();
  }));
}

}  // namespace net
