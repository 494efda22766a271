#include "io/page_cache.h"

#include <algorithm>
#include <array>
#include <memory>
#include <string_view>

namespace io {
namespace {

using base::Code;
using base::Result;
using base::Status;

// On ext4, writers of the file wait during a read from the device.
constexpr size_t kComparedBytes = 256u << 10;

class CacheComparison {
 public:
  CacheComparison(CachedFile& file, const std::string& path) : file_(file), path_(path) {}

  Status run(uint64_t begin, uint64_t end) {
    const Result<uint64_t> size = file_.size();
    if (!size.ok()) return size.status();
    end = std::min(end, *size);
    for (uint64_t piece = begin; piece < end; piece += kComparedBytes) {
      const size_t blocks = (std::min<uint64_t>(end - piece, kComparedBytes) + kFileBlockBytes - 1) / kFileBlockBytes;
      const Result<std::string_view> stored = read_device(piece, blocks * kFileBlockBytes);
      if (stored.status().code() == Code::kUnimplemented) return {};
      if (stored.ok() && *stored == read_cache(piece, blocks * kFileBlockBytes)) continue;
      for (uint64_t at = piece; at < piece + blocks * kFileBlockBytes; at += kFileBlockBytes) {
        if (Status same = compare_block(at); !same.ok()) return same;
      }
    }
    return {};
  }

 private:
  struct alignas(kFileBlockBytes) Buffer {
    std::array<char, kComparedBytes> bytes;
  };

  Result<std::string_view> read_device(uint64_t offset, size_t n) {
    const Result<size_t> got = file_.read_device(offset, buffer_->bytes.data(), n);
    if (!got.ok()) return got.status();
    return std::string_view(buffer_->bytes.data(), *got);
  }

  // Empty after an error.
  std::string read_cache(uint64_t offset, size_t n) const {
    std::string bytes(n, '\0');
    const Result<size_t> got = file_.read_at(offset, bytes.data(), n);
    bytes.resize(got.ok() ? *got : 0);
    return bytes;
  }

  // A block that is written meanwhile is not stale, so the cache is read before and after the device.
  Status compare_block(uint64_t offset) {
    const std::string cached = read_cache(offset, kFileBlockBytes);
    if (cached.empty()) return {};
    const Result<std::string_view> stored = read_device(offset, kFileBlockBytes);
    const bool differs = stored.ok() ? *stored != cached : stored.status().cause() == base::Cause::kIoError;
    if (!differs || read_cache(offset, kFileBlockBytes) != cached) return {};
    const std::string what = "the page cache hides a bad block in " + path_ + " at offset " + std::to_string(offset);
    return stored.ok() ? Status(Code::kDataLoss, what) : stored.status().with_context(what);
  }

  CachedFile& file_;
  const std::string& path_;
  const std::unique_ptr<Buffer> buffer_ = std::make_unique<Buffer>();
};

}  // namespace

Status check_device_matches_cache(Disk& disk, const std::string& path, uint64_t begin, uint64_t end) {
  const Result<std::unique_ptr<File>> opened = disk.open(path, OpenMode::kRead);
  if (!opened.ok()) return opened.status().code() == Code::kNotFound ? Status() : opened.status();
  auto* const file = dynamic_cast<CachedFile*>(opened->get());
  if (file == nullptr) return {};
  return CacheComparison(*file, path).run(begin, end);
}

}  // namespace io
