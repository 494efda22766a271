#include "io/bad_blocks.h"

#include <algorithm>

namespace io {

base::Status read_around_bad_blocks(const File& file, uint64_t offset, size_t n, std::string* into) {
  constexpr size_t kBlockBytes = 4096;
  into->resize(n);
  if (const base::Result<size_t> got = file.read_at(offset, into->data(), n); got.ok() && *got == n) return {};
  for (size_t at = 0; at < n;) {
    const size_t count = std::min<size_t>(n - at, kBlockBytes - (offset + at) % kBlockBytes);
    const base::Result<size_t> got = file.read_at(offset + at, into->data() + at, count);
    if (!got.ok() && got.status().cause() != base::Cause::kIoError) return got.status();
    if (!got.ok() || *got != count) into->replace(at, count, count, '\xff');
    at += count;
  }
  return {};
}

}  // namespace io
