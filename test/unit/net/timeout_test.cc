#include "net/timeout.h"

#include <doctest/doctest.h>

#include <optional>

TEST_CASE("timeout: does nothing once destroyed, even if it has expired in the same turn") {
  asio::io_context loop{1};
  const base::Instant now = base::RealClock().now();
  bool first_fired = false, second_fired = false;
  std::optional<net::Timeout> second;
  second.emplace(loop, now - std::chrono::milliseconds(1), [&second_fired] { second_fired = true; });
  const net::Timeout first(loop, now - std::chrono::milliseconds(2), [&] {
    first_fired = true;
    second.reset();
  });
  loop.run();
  CHECK(first_fired);
  CHECK_FALSE(second_fired);
}
