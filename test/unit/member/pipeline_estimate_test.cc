#include "member/admission/pipeline_estimate.h"

#include <doctest/doctest.h>

#include <vector>

TEST_CASE("pipeline estimate: the rate times the lowest recent latency") {
  struct Case {
    std::vector<int> latencies_us;
    size_t finished_per_10_ms, expected;
  };
  const std::vector<Case> cases = {
      {{}, 100, 0},
      {{40'000, 40'000}, 100, 0},               // too few samples
      {std::vector<int>(8, 40'000), 100, 400},  // 10,000 per second for 40 ms
      {{900'000, 20'000, 40'000, 40'000, 40'000, 40'000, 40'000, 40'000}, 100, 200},
      {{40'000, 40'000, 40'000, 40'000, 40'000, 40'000, 40'000, 40'000, 5}, 100, 400},  // a read from memory
      {std::vector<int>(8, 40'000), 5000, member::PipelineEstimate::kRequestsMax},
  };
  for (const Case& one : cases) {
    member::PipelineEstimate estimate;
    for (const int latency : one.latencies_us) estimate.add_latency(std::chrono::microseconds(latency));
    base::Instant now{};
    for (int i = 0; i < 100; ++i) {
      for (size_t n = 0; n < one.finished_per_10_ms; ++n) estimate.count_finished();
      estimate.update(now += std::chrono::milliseconds(10));
    }
    CHECK(static_cast<double>(estimate.requests()) == doctest::Approx(static_cast<double>(one.expected)).epsilon(0.01));
    estimate.update(now + std::chrono::seconds(1));
    CHECK(estimate.requests() == 0);
  }
}
