#include "base/os/free_memory.h"

#include <malloc.h>
#include <mimalloc.h>

// Declared again as weak, because sanitizer builds do not link mimalloc, and the static build not glibc's allocator.
// NOLINTBEGIN(readability-redundant-declaration)
extern "C" [[gnu::weak]] void mi_collect(bool force) noexcept;
extern "C" [[gnu::weak]] struct mallinfo2 mallinfo2() noexcept;
extern "C" [[gnu::weak]] int malloc_trim(size_t pad) noexcept;
// NOLINTEND(readability-redundant-declaration)

namespace base {

void release_free_memory() {
  if (mi_collect != nullptr) mi_collect(/*force=*/false);
  // Some builds of mimalloc, such as conda-forge's, do not replace malloc.
  static const bool kUsesGlibcHeap = mallinfo2 != nullptr && mallinfo2().arena > 0;
  if (kUsesGlibcHeap) (void)malloc_trim(0);
}

}  // namespace base
