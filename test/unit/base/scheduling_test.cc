#include "base/os/scheduling.h"

#include <doctest/doctest.h>
#include <sched.h>

#include <thread>

TEST_CASE("scheduling: a batch thread does not preempt others, and an inherited policy is kept") {
  const auto policy_after = [](int policy, void (*change)()) {
    int found = -1;
    std::thread([&] {
      const sched_param none{};
      REQUIRE(::sched_setscheduler(0, policy, &none) == 0);
      change();
      found = ::sched_getscheduler(0);
    }).join();
    return found;
  };
  CHECK(policy_after(SCHED_OTHER, base::mark_batch_thread) == SCHED_BATCH);
  CHECK(policy_after(SCHED_OTHER, base::mark_latency_sensitive) == SCHED_OTHER);
  CHECK(policy_after(SCHED_IDLE, base::mark_batch_thread) == SCHED_IDLE);
  CHECK(policy_after(SCHED_IDLE, base::mark_latency_sensitive) == SCHED_IDLE);
}
