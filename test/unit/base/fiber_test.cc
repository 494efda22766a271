#include "base/fiber.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <stdexcept>
#include <string>
#include <vector>

#include "base/debug/process_metrics.h"
#include "base/sanitizers.h"

using base::Fiber;

TEST_CASE("fiber: work resumes where it stopped, with its stack intact") {
  std::string log;
  Fiber fiber([&log] {
    for (int i = 0; i < 3; ++i) {
      log += std::to_string(i);
      Fiber::pause();
    }
  });
  while (!fiber.resume()) log += '.';
  CHECK(log == "0.1.2.");
  CHECK_FALSE(Fiber::inside());
}

TEST_CASE("fiber: a turn ends once enough work is done, at any point") {
  std::vector<int> numbers(20'000);
  for (size_t i = 0; i < numbers.size(); ++i) numbers[i] = static_cast<int>(i * 7919 % numbers.size());
  const auto sort = [&numbers] {
    std::sort(numbers.begin(), numbers.end(), [](int a, int b) {
      Fiber::worked(1);
      return a < b;
    });
  };
  Fiber fiber(sort);
  size_t turns = 1;
  while (!fiber.resume()) ++turns;
  CHECK(turns > 50);
  CHECK(std::is_sorted(numbers.begin(), numbers.end()));
  Fiber::worked(1'000'000);  // This has no effect outside a fiber.
}

TEST_CASE("fiber: a hurried fiber yields only explicitly; a cancelled one can detect it") {
  int steps = 0;
  Fiber fiber([&steps] {
    for (; !Fiber::cancelled(); ++steps) Fiber::worked(Fiber::kUnitsPerTurn);
    Fiber::pause();
    for (int i = 0; i < 5; ++i) Fiber::worked(Fiber::kUnitsPerTurn);
  });
  CHECK_FALSE(fiber.resume());
  CHECK_FALSE(fiber.resume());
  CHECK(steps == 1);
  fiber.cancel();
  CHECK_FALSE(fiber.resume_unbounded());
  CHECK(fiber.resume_unbounded());
  Fiber never([] {});
  Fiber half([] { Fiber::pause(); });
  CHECK_FALSE(half.resume());
}

TEST_CASE("fiber: an exception propagates to the caller that resumed the work") {
  Fiber fiber([] {
    Fiber::pause();
    throw std::runtime_error("why");
  });
  CHECK_FALSE(fiber.resume());
  CHECK_THROWS_WITH(fiber.resume(), "why");
  CHECK_FALSE(Fiber::inside());
}

TEST_CASE("fiber: the end of a wait is reported, unless the fiber was resumed before") {
  std::vector<std::function<void()>> wakes;
  int ready = 0;
  Fiber fiber([&wakes] {
    const auto start = [&wakes](std::function<void()> wake) { wakes.push_back(std::move(wake)); };
    Fiber::wait(start);
    Fiber::pause();
    Fiber::wait(start);
    Fiber::wait(start);
  });
  const auto count = [&ready] { ++ready; };
  CHECK_FALSE(fiber.resume());
  CHECK(fiber.notify_when_ready(count));
  wakes.back()();
  CHECK(ready == 1);
  CHECK_FALSE(fiber.resume());
  CHECK_FALSE(fiber.notify_when_ready(count));
  CHECK_FALSE(fiber.resume());
  CHECK(fiber.notify_when_ready(count));
  CHECK(fiber.resume_unbounded());
  REQUIRE(wakes.size() == 2);
  wakes.back()();
  CHECK(ready == 1);
}

#if defined(ETCD_ASAN)
TEST_CASE("fiber: destroying an unfinished fiber frees its fake stack") {
  constexpr size_t kFibers = 500;
  const uint64_t before = base::metrics::read_process_figures().virtual_bytes;
  for (size_t i = 0; i < kFibers; ++i) {
    Fiber fiber([] {
      const std::string on_fake_stack = "local";
      Fiber::pause();
    });
    CHECK_FALSE(fiber.resume());
  }
  CHECK(base::metrics::read_process_figures().virtual_bytes < before + kFibers * Fiber::kStackBytes);
}
#endif
