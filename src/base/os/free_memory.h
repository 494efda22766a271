// Makes the allocator return memory to the kernel.
#pragma once

namespace base {

// Returns large freed blocks of all threads to the kernel. The allocator does that only on a later allocation, which may never
// follow a burst. Call it on a thread with a small heap, because it scans the caller's heap.
void release_free_memory();

}  // namespace base
