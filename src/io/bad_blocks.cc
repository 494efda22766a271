#include "io/bad_blocks.h"

#include <algorithm>
#include <memory>

#include "io/page_cache.h"

namespace io {

base::Status read_around_bad_blocks(const File& file, uint64_t offset, size_t n, std::string* into) {
  into->resize(n);
  if (const base::Result<size_t> got = file.read_at(offset, into->data(), n); got.ok() && *got == n) return {};
  for (size_t at = 0; at < n;) {
    const size_t count = std::min<size_t>(n - at, kFileBlockBytes - (offset + at) % kFileBlockBytes);
    const base::Result<size_t> got = file.read_at(offset + at, into->data() + at, count);
    if (!got.ok() && got.status().cause() != base::Cause::kIoError) return got.status();
    if (!got.ok() || *got != count) into->replace(at, count, count, '\xff');
    at += count;
  }
  return {};
}

base::Result<std::string> read_file_around_bad_blocks(Disk& disk, const std::string& path, size_t bytes_max) {
  base::Result<std::string> whole = read_file(disk, path, bytes_max);
  if (whole.status().cause() != base::Cause::kIoError) return whole;
  const base::Result<std::unique_ptr<File>> file = disk.open(path, OpenMode::kRead);
  const base::Result<uint64_t> size = file.ok() ? (*file)->size() : file.status();
  std::string bytes;
  const base::Status read =
      size.ok() ? read_around_bad_blocks(**file, 0, std::min<uint64_t>(*size, bytes_max), &bytes) : size.status();
  if (!read.ok()) return read;
  return bytes;
}

}  // namespace io
