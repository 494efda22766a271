#include "net/timer_wait.h"

#include <doctest/doctest.h>

#include <chrono>
#include <optional>

#include "net/spawn.h"

namespace {

asio::awaitable<void> await_into(asio::steady_timer& timer, std::optional<bool>* has_expired) {
  *has_expired = co_await net::await_expiry(timer);
}

}  // namespace

TEST_CASE("timer_wait: a coroutine learns whether the timer expired or was cancelled") {
  for (const bool cancels : {false, true}) {
    CAPTURE(cancels);
    asio::io_context loop{1};
    asio::steady_timer timer(loop, std::chrono::seconds(cancels ? 3600 : 0));
    std::optional<bool> has_expired;
    net::spawn(loop.get_executor(), "wait", await_into(timer, &has_expired));
    loop.poll();
    if (cancels) timer.cancel();
    loop.run();
    CHECK(has_expired == std::optional(!cancels));
  }
}

TEST_CASE("timer_wait: a handler runs only if the timer expired and its owner exists") {
  asio::io_context loop{1};
  asio::steady_timer timer(loop, std::chrono::seconds(0));
  std::optional<net::Lifetime> owner(std::in_place);
  int calls = 0;
  int expected = 0;
  net::on_expiry(timer, *owner, [&calls] { ++calls; });
  SUBCASE("expired") { expected = 1; }
  SUBCASE("cancelled") { timer.cancel(); }
  SUBCASE("set again") { timer.expires_after(std::chrono::seconds(0)); }
  SUBCASE("owner destroyed") { owner.reset(); }
  loop.run();
  CHECK(calls == expected);
}
