// Scheduler hints for threads that share a processor. They change which thread runs first, not its share of CPU time.
// They have no effect under a seccomp filter.
#pragma once

namespace base {

// Marks this thread as latency-sensitive: it preempts threads that run longer. No effect before Linux 6.12.
void mark_latency_sensitive();
// Marks this thread as batch work: it does not preempt others when it wakes.
void mark_batch_thread();

}  // namespace base
