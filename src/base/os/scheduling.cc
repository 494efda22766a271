#include "base/os/scheduling.h"

#include <sched.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cstdint>

#include "base/os/seccomp.h"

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

// Only the default policy is adjusted, so a policy that the operator chose stays.
bool read_if_adjustable(SchedAttributes& attributes) {
  return !may_have_seccomp_filter() && ::syscall(SYS_sched_getattr, 0, &attributes, sizeof attributes, 0) == 0 &&
         attributes.policy == SCHED_OTHER;
}

}  // namespace

void mark_latency_sensitive() {
  SchedAttributes attributes;
  if (!read_if_adjustable(attributes)) return;
  attributes.flags = 0;
  attributes.runtime = kShortestSliceNs;
  (void)::syscall(SYS_sched_setattr, 0, &attributes, 0);
}

void mark_batch_thread() {
  SchedAttributes attributes;
  if (!read_if_adjustable(attributes)) return;
  attributes.policy = SCHED_BATCH;
  attributes.flags = 0;
  attributes.runtime = 0;  // the default slice, in place of a short one that it has inherited
  (void)::syscall(SYS_sched_setattr, 0, &attributes, 0);
}

}  // namespace base
