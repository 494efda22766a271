#include "base/scheduling.h"

#include <sched.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cstdint>

namespace base {
namespace {

constexpr uint64_t kShortestSliceNs = 100'000;

// The first version of the argument of sched_setattr(2). Some C libraries that we support do not declare it.
struct Attributes {
  uint32_t size = sizeof(Attributes), policy = 0;
  uint64_t flags = 0;
  int32_t nice = 0;
  uint32_t priority = 0;
  uint64_t runtime = 0, deadline = 0, period = 0;
};

}  // namespace

// Keep a policy that the operator chose.

void mark_latency_sensitive() {
  Attributes wanted;
  if (::syscall(SYS_sched_getattr, 0, &wanted, sizeof wanted, 0) != 0 || wanted.policy != SCHED_OTHER) return;
  wanted.flags = 0;
  wanted.runtime = kShortestSliceNs;
  (void)::syscall(SYS_sched_setattr, 0, &wanted, 0);
}

void mark_batch_thread() {
  const sched_param none{};
  if (::sched_getscheduler(0) == SCHED_OTHER) (void)::sched_setscheduler(0, SCHED_BATCH, &none);
}

}  // namespace base
