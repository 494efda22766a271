// Each thread keeps one large used buffer for reuse. It is likely to be in the CPU cache, unlike a new allocation.
#pragma once

#include <cstddef>
#include <memory>
#include <string>
#include <utility>

namespace base {

class SpareBuffer {
 public:
  static constexpr size_t kBytesMax = 512 << 10;

  // Returns an empty string, which may have capacity.
  static std::string take() { return std::exchange(thread_buffer(), {}); }
  static void keep(std::string buffer) {
    if (buffer.capacity() > kBytesMax || buffer.capacity() <= thread_buffer().capacity()) return;
    buffer.clear();
    thread_buffer() = std::move(buffer);
  }
  // Shares `buffer`. When the last reference is dropped, the buffer is kept for reuse.
  static std::shared_ptr<const std::string> share(std::string buffer) {
    const auto shared = std::make_shared<SharedBuffer>(std::move(buffer));
    return {shared, &shared->bytes};
  }

 private:
  struct SharedBuffer {
    explicit SharedBuffer(std::string buffer) : bytes(std::move(buffer)) {}
    ~SharedBuffer() { keep(std::move(bytes)); }
    SharedBuffer(const SharedBuffer&) = delete;
    SharedBuffer& operator=(const SharedBuffer&) = delete;
    std::string bytes;
  };
  static std::string& thread_buffer() {
    thread_local std::string buffer;
    return buffer;
  }
};

}  // namespace base
