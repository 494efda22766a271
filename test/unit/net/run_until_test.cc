#include "net/run_until.h"

#include <doctest/doctest.h>

#include <thread>

TEST_CASE("run until: stops at the handler that makes the condition true") {
  asio::io_context loop{1};
  int calls = 0;
  for (int i = 0; i < 3; ++i) asio::post(loop, [&calls] { ++calls; });
  CHECK(net::run_until(loop, [&calls] { return calls == 0; }));
  CHECK(net::run_until(loop, [&calls] { return calls == 2; }, base::Duration::max()));
  CHECK(calls == 2);
}

TEST_CASE("run until: gives up at the deadline, and can run the loop again") {
  asio::io_context loop{1};
  const base::Instant deadline = base::RealClock().now() + std::chrono::milliseconds(2);
  CHECK_FALSE(net::run_until(loop, [] { return false; }, deadline));
  CHECK(base::RealClock().now() >= deadline);
  bool done = false;
  std::thread other([&] { asio::post(loop, [&done] { done = true; }); });
  CHECK(net::run_until(loop, [&done] { return done; }));
  other.join();
}
