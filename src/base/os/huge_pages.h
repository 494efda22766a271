// Controls how the allocator takes memory from the kernel and returns it.
//
// Memory that is about to be filled at once is requested as transparent huge pages. That causes hundreds of times fewer page
// faults, and fewer TLB misses later.
#pragma once

namespace base {

// While an instance exists, the allocator requests huge pages. Only one may exist at a time.
class HugePages {
 public:
  HugePages();
  ~HugePages();
  HugePages(const HugePages&) = delete;
  HugePages& operator=(const HugePages&) = delete;
};

// Returns large freed blocks of all threads to the kernel. The allocator does that only on a later allocation, which may never
// follow a burst. Call it on a thread with a small heap, because it scans the caller's heap.
void release_free_memory();

}  // namespace base
