#include "member/activity/recorder.h"

#include <doctest/doctest.h>

namespace member {
namespace {

TEST_CASE("history recorder: the 99th percentile between two readings") {
  using Counts = std::vector<uint64_t>;
  const std::vector<double> bounds = {0.001, 0.002, 0.004};
  CHECK(p99_us_between(bounds, Counts(), Counts()) == 0);
  CHECK(p99_us_between(bounds, Counts{1, 2, 3, 4}, Counts{1, 2, 3, 4}) == 0);
  CHECK(p99_us_between(bounds, Counts(), Counts{100, 0, 0, 0}) == 990);
  CHECK(p99_us_between(bounds, Counts(), Counts{98, 0, 2, 0}) == 3000);
  CHECK(p99_us_between(bounds, Counts{0, 0, 500, 9}, Counts{0, 100, 500, 9}) == 1990);  // Older observations do not count.
  CHECK(p99_us_between(bounds, Counts(), Counts{1, 0, 0, 5}) == 4000);                  // beyond the last bound
}

}  // namespace
}  // namespace member
