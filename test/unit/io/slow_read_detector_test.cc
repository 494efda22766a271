#include "io/slow_read_detector.h"

#include <doctest/doctest.h>

namespace slow_read_detector_test {
namespace {

using namespace std::chrono_literals;

TEST_CASE("slow read detector: follows the disk, and ignores rare delays and long copies") {
  io::SlowReadDetector detector;
  for (int i = 0; i < 1000; ++i) {
    detector.record(10'000, i % 50 == 0 ? 3ms : 2us);
    detector.record(1'500'000, 600us);
    REQUIRE_FALSE(detector.expects_slow_read());
  }
  for (int i = 0; i < 3; ++i) detector.record(10'000, 2ms);
  for (int i = 0; i < 1000; ++i) {
    REQUIRE(detector.expects_slow_read());
    detector.record(10'000, i % 10 == 0 ? 2ms : 2us);
  }
  for (int i = 0; i < 200; ++i) detector.record(10'000, 2us);
  CHECK_FALSE(detector.expects_slow_read());
}

}  // namespace
}  // namespace slow_read_detector_test
