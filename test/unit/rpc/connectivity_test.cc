#include "rpc/client/connectivity.h"

#include <doctest/doctest.h>

#include <string_view>

namespace rpc {
namespace {

TEST_CASE("connectivity: states and backoff follow gRPC's rules") {
  using State = Connectivity::State;
  struct Row {
    const char* rule;
    std::string_view events;  // a: an attempt begins, r: ready, e: ended
    State state;
    int64_t backoff_ms;  // from the last attempt to the next, without jitter; 0: none is scheduled
  };
  const Row rows[] = {
      {"nothing is dialled before a call", "", State::kIdle, 0},
      {"calls wait for the first attempt", "a", State::kConnecting, 0},
      {"ready after SETTINGS", "ar", State::kReady, 0},
      {"the end of a connection is no failure", "are", State::kIdle, 0},
      {"nor is that of many short ones", "areareareare", State::kIdle, 0},
      {"calls wait for the reconnect", "area", State::kConnecting, 0},
      {"the first failure", "ae", State::kTransientFailure, 1000},
      {"a failure lasts through the next attempt", "aea", State::kTransientFailure, 0},
      {"the backoff grows by 1.6", "aeae", State::kTransientFailure, 1600},
      {"and again", "aeaeaeae", State::kTransientFailure, 4096},
      {"up to two minutes", "aeaeaeaeaeaeaeaeaeaeaeaeaeaeaeae", State::kTransientFailure, 120'000},
      {"a success resets it", "aeaeaeareae", State::kTransientFailure, 1000},
  };
  for (const Row& row : rows) {
    CAPTURE(row.rule);
    for (uint64_t seed = 0; seed < 20; ++seed) {
      base::Rng rng(seed);
      Connectivity connectivity;
      base::Instant now{};
      base::Duration wait{0};
      for (const char event : row.events) {
        wait = base::Duration(0);
        if (event == 'a') {
          now += std::chrono::hours(1);
          CHECK(connectivity.on_attempt(now, rng) >= std::chrono::seconds(20));
        } else if (event == 'r') {
          connectivity.on_ready();
        } else {
          wait = connectivity.on_ended().value_or(now) - now;
        }
      }
      CHECK(connectivity.state() == row.state);
      const base::Duration expected = std::chrono::milliseconds(row.backoff_ms);
      CHECK(std::chrono::abs(wait - expected) <= expected / 5);
    }
  }
}

}  // namespace
}  // namespace rpc
