#include "http2/block_pool.h"

#include <malloc.h>

#include <array>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <cstring>
#include <utility>

#include "base/sanitizers.h"

namespace http2 {

#if defined(ETCD_ASAN) || defined(ETCD_TSAN)

nghttp2_mem* block_pool() { return nullptr; }

#else

namespace {

constexpr size_t kStepBytes = 32;
constexpr size_t kClasses = 32;            // blocks of up to kStepBytes * kClasses bytes are pooled, header included
constexpr size_t kIdlePerClassMax = 2048;  // kept for reuse; more go back to malloc

// In front of every pooled block. Since malloc's addresses are multiples of 16, those behind a header are not, which tells the
// two kinds apart: the large blocks of a session have none, or each would be of malloc's next size. nghttp2 needs 8.
struct BlockHeader {
  uint32_t size_class;
  uint32_t bytes;  // that follow
};
static_assert(sizeof(BlockHeader) == 8 && alignof(std::max_align_t) == 16);

struct Idle {
  Idle* next;
};

class Pool {
 public:
  ~Pool() {
    for (Idle* list : lists_) {
      while (list != nullptr) std::free(std::exchange(list, list->next));
    }
  }

  void* take(size_t bytes) {
    if (bytes > kStepBytes * kClasses - sizeof(BlockHeader)) return std::malloc(bytes);
    const size_t size_class = (bytes + sizeof(BlockHeader) + kStepBytes - 1) / kStepBytes - 1;
    void* memory = lists_[size_class];
    if (memory != nullptr) {
      lists_[size_class] = lists_[size_class]->next;
      --idle_[size_class];
    } else if (memory = std::malloc((size_class + 1) * kStepBytes); memory == nullptr) {
      return nullptr;
    }
    auto* header = static_cast<BlockHeader*>(memory);
    header->size_class = static_cast<uint32_t>(size_class);
    header->bytes = static_cast<uint32_t>((size_class + 1) * kStepBytes - sizeof(BlockHeader));
    return header + 1;
  }

  void give(void* block) {
    if (block == nullptr) return;
    if (!is_pooled(block)) return std::free(block);
    BlockHeader* header = header_of(block);
    const size_t size_class = header->size_class;
    if (idle_[size_class] >= kIdlePerClassMax) return std::free(header);
    ++idle_[size_class];
    auto* idle = reinterpret_cast<Idle*>(header);
    idle->next = lists_[size_class];
    lists_[size_class] = idle;
  }

  void* change(void* block, size_t bytes) {
    if (block == nullptr) return take(bytes);
    const size_t before = is_pooled(block) ? header_of(block)->bytes : malloc_usable_size(block);
    if (before >= bytes) return block;
    void* larger = take(bytes);
    if (larger == nullptr) return nullptr;
    std::memcpy(larger, block, before);
    give(block);
    return larger;
  }

 private:
  static BlockHeader* header_of(void* block) { return static_cast<BlockHeader*>(block) - 1; }
  static bool is_pooled(void* block) { return reinterpret_cast<uintptr_t>(block) % alignof(std::max_align_t) != 0; }

  std::array<Idle*, kClasses> lists_{};
  std::array<size_t, kClasses> idle_{};
};

Pool& pool() {
  thread_local Pool mine;
  return mine;
}

void* pool_malloc(size_t bytes, void*) { return pool().take(bytes); }
void pool_free(void* block, void*) { pool().give(block); }
void* pool_calloc(size_t count, size_t each, void*) {
  if (each != 0 && count > SIZE_MAX / each) return nullptr;
  void* block = pool().take(count * each);
  if (block != nullptr) std::memset(block, 0, count * each);
  return block;
}
void* pool_realloc(void* block, size_t bytes, void*) { return pool().change(block, bytes); }

}  // namespace

nghttp2_mem* block_pool() {
  static nghttp2_mem mem = {nullptr, pool_malloc, pool_free, pool_calloc, pool_realloc};
  return &mem;
}

#endif

}  // namespace http2
