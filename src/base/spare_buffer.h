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
  static std::string take() { return std::exchange(kept(), {}); }
  static void keep(std::string buffer) {
    if (buffer.capacity() > kBytesMax || buffer.capacity() <= kept().capacity()) return;
    buffer.clear();
    kept() = std::move(buffer);
  }
  // Shares `bytes`. When the last reference is dropped, the buffer is kept for reuse.
  static std::shared_ptr<const std::string> lend(std::string buffer) {
    const auto lent = std::make_shared<Lent>(std::move(buffer));
    return {lent, &lent->bytes};
  }

 private:
  struct Lent {
    explicit Lent(std::string buffer) : bytes(std::move(buffer)) {}
    ~Lent() { keep(std::move(bytes)); }
    Lent(const Lent&) = delete;
    Lent& operator=(const Lent&) = delete;
    std::string bytes;
  };
  static std::string& kept() {
    thread_local std::string buffer;
    return buffer;
  }
};

}  // namespace base
