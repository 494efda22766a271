#include "member/maintenance/pacer.h"

#include <doctest/doctest.h>

TEST_CASE("pacer: the pause after a step") {
  using namespace std::chrono_literals;
  struct Row {
    const char* rule;
    base::Duration step;
    uint64_t writes;
    base::Duration pause;
  };
  member::Pacer pacer(2ms, 100ms);
  base::Instant now{};
  for (const Row& row : {Row{"no writes", 10ms, 0, 2ms}, Row{"beside writes", 10ms, 1, 30ms}, Row{"a short step", 1us, 2, 2ms},
                         Row{"a stalled disk", 5s, 3, 100ms}, Row{"the writes have ended", 10ms, 3, 2ms}}) {
    CAPTURE(row.rule);
    pacer.begin_step(now);
    now += row.step;
    CHECK(pacer.end_step(now, row.writes) == row.pause);
  }
}
