#include "base/os/scheduling.h"

#include <sched.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cstdint>

namespace base {
namespace {

constexpr uint64_t kShortestSliceNs = 100'000;

// The first version of the argument of sched_setattr(2). Some C libraries that we support do not declare it.
struct SchedAttributes {
  uint32_t size = sizeof(SchedAttributes), policy = 0;
  uint64_t flags = 0;
  int32_t nice = 0;
  uint32_t priority = 0;
  uint64_t runtime = 0, deadline = 0, period = 0;
};

}  // namespace

// Both functions change only the default policy, so a policy that the operator chose stays.

void mark_latency_sensitive() {
  SchedAttributes attributes;
  if (::syscall(SYS_sched_getattr, 0, &attributes, sizeof attributes, 0) != 0 || attributes.policy != SCHED_OTHER) return;
  attributes.flags = 0;
  attributes.runtime = kShortestSliceNs;
  (void)::syscall(SYS_sched_setattr, 0, &attributes, 0);
}

void mark_batch_thread() {
  SchedAttributes attributes;
  if (::syscall(SYS_sched_getattr, 0, &attributes, sizeof attributes, 0) != 0 || attributes.policy != SCHED_OTHER) return;
  attributes.policy = SCHED_BATCH;
  attributes.flags = 0;
  attributes.runtime = 0;  // the default slice, in place of a short one that it has inherited
  (void)::syscall(SYS_sched_setattr, 0, &attributes, 0);
}

}  // namespace base
