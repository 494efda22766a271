// Collects a message that arrives in parts. It allocates at most one segment more than has arrived, so the memory budget, which
// counts arrived bytes, also bounds the real memory. A string would double its capacity, or be reserved for the announced size.
// Pure.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

namespace rpc {

class SegmentedBuffer {
 public:
  // With a string's terminator, a segment fills a size class of the allocator.
  static constexpr size_t kSegmentBytes = (8 << 10) - 1;

  size_t size() const { return size_; }
  // Of the segments, used or not.
  size_t capacity() const;

  void append(std::string_view bytes);
  // Appends all bytes and then `last` to `out`, with at most one allocation, and leaves this buffer empty.
  void move_to(std::string& out, std::string_view last = {});
  void clear() {
    if (size_ > 0) *this = SegmentedBuffer();
  }

 private:
  std::vector<std::string> segments_;
  size_t size_ = 0;
};

}  // namespace rpc
