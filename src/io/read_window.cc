#include "io/read_window.h"

#include <algorithm>
#include <utility>

namespace io {
namespace {

// Copying this much costs about as much as a system call.
constexpr size_t kCallBytes = 8u << 10;

}  // namespace

base::Result<size_t> ReadWindow::read_at(const File& file, uint64_t offset, char* into, size_t n) {
  const uint64_t previous_end = std::exchange(next_, offset + n);
  const bool continues = offset >= previous_end && offset - previous_end + n <= kCallBytes;
  // The window grows with the run, so a reader that soon jumps again wastes no more than it has used.
  run_bytes_ = continues ? std::min(run_bytes_ + n, kBytesMax) : 0;
  const auto has_all = [&] { return offset >= offset_ && offset + n <= offset_ + bytes_.size(); };
  if (!has_all() && run_bytes_ >= 2 * n) {
    bytes_.resize(run_bytes_);
    const base::Result<size_t> got = file.read_at(offset, bytes_.data(), bytes_.size());
    offset_ = offset;
    bytes_.resize(got.ok() ? *got : 0);
    if (!got.ok()) run_bytes_ = 0;
  }
  return has_all() ? base::Result<size_t>(bytes_.copy(into, n, offset - offset_)) : file.read_at(offset, into, n);
}

}  // namespace io
