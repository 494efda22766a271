#include "base/os/huge_pages.h"

#include <malloc.h>
#include <mimalloc.h>

#include <fstream>

// Declared again as weak, because sanitizer builds do not link mimalloc, and the static build not glibc's allocator.
// NOLINTBEGIN(readability-redundant-declaration)
extern "C" [[gnu::weak]] void mi_option_set_enabled(mi_option_t option, bool enable);
extern "C" [[gnu::weak]] void mi_collect(bool force) noexcept;
extern "C" [[gnu::weak]] struct mallinfo2 mallinfo2() noexcept;
extern "C" [[gnu::weak]] int malloc_trim(size_t pad) noexcept;
// NOLINTEND(readability-redundant-declaration)

namespace base {
namespace {

// Reserved huge pages are meant for other programs, but the allocator would take them first.
bool has_reserved_huge_pages() {
  std::ifstream file("/proc/sys/vm/nr_hugepages");
  long count = 0;
  return !(file >> count) || count > 0;
}

void enable_huge_pages(bool enabled) {
  if (mi_option_set_enabled != nullptr) mi_option_set_enabled(mi_option_large_os_pages, enabled);
}

}  // namespace

HugePages::HugePages() { enable_huge_pages(!has_reserved_huge_pages()); }
HugePages::~HugePages() { enable_huge_pages(false); }

void release_free_memory() {
  if (mi_collect != nullptr) mi_collect(/*force=*/false);
  // Some builds of mimalloc, such as conda-forge's, do not replace malloc.
  static const bool kUsesGlibcHeap = mallinfo2 != nullptr && mallinfo2().arena > 0;
  if (kUsesGlibcHeap) (void)malloc_trim(0);
}

}  // namespace base
