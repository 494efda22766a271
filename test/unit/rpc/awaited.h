// Lets a test wait for coroutines: it runs their loop until they are done.
#pragma once

#include <doctest/doctest.h>

#include <asio.hpp>
#include <functional>
#include <optional>

#include "net/spawn.h"

namespace rpc_test {

inline constexpr auto kPatience = std::chrono::seconds(60);  // a test that takes longer has failed

// Runs the loop until `done`.
inline void run_until(asio::io_context& loop, const std::function<bool()>& done) {
  const auto deadline = std::chrono::steady_clock::now() + kPatience;
  loop.restart();
  while (!done() && std::chrono::steady_clock::now() < deadline) loop.run_one_for(std::chrono::milliseconds(100));
  REQUIRE(done());
}

template <class T>
asio::awaitable<void> store_result(asio::awaitable<T> work, std::optional<T>* result) {
  *result = co_await std::move(work);
}

template <class T>
T wait_for(asio::io_context& loop, asio::awaitable<T> work) {
  std::optional<T> result;
  net::spawn(loop.get_executor(), "test", store_result(std::move(work), &result));
  run_until(loop, [&] { return result.has_value(); });
  return std::move(*result);
}

}  // namespace rpc_test
