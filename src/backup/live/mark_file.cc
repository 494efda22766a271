#include "backup/live/mark_file.h"

#include "base/bytes.h"
#include "base/crc32c.h"

namespace backup {
namespace {

using base::Index;
using base::Result;
using base::Status;
using base::Term;

constexpr size_t kFileBytesMax = 8u << 20;
constexpr size_t kMarkFileBytes = 36;  // index, term, time, revision, and the checksum of these

}  // namespace

std::vector<Mark> MarkFile::read() {
  std::vector<Mark> marks;
  const Result<std::string> bytes = io::read_file(disk_, path_, kFileBytesMax);
  if (!bytes.ok()) return marks;
  for (size_ = 0; size_ + kMarkFileBytes <= bytes->size(); size_ += kMarkFileBytes) {
    const char* at = bytes->data() + size_;
    if (base::crc32c({at, kMarkFileBytes - 4}) != base::load_le32(at + kMarkFileBytes - 4)) break;
    const Mark mark{Index(base::load_le64(at)), static_cast<int64_t>(base::load_le64(at + 16)),
                    static_cast<int64_t>(base::load_le64(at + 24)), Term(base::load_le64(at + 8))};
    // A restarted member may save a mark again. The earlier time is the true one.
    if (marks.empty() || mark.index > marks.back().index) marks.push_back(mark);
  }
  return marks;
}

Status MarkFile::write(std::span<const Mark> marks, bool replace) {
  std::string bytes;
  for (const Mark& mark : marks) {
    const size_t begin = bytes.size();
    base::append_le64(bytes, mark.index.value());
    base::append_le64(bytes, mark.term.value());
    base::append_le64(bytes, static_cast<uint64_t>(mark.unix_ms));
    base::append_le64(bytes, static_cast<uint64_t>(mark.revision));
    const uint32_t crc = base::crc32c(std::string_view(bytes).substr(begin));
    bytes.resize(bytes.size() + 4);
    base::store_le32(bytes.data() + bytes.size() - 4, crc);
  }
  if (replace) size_ = 0;
  const Result<std::unique_ptr<io::File>> file = disk_.open(path_, replace ? io::OpenMode::kTruncate : io::OpenMode::kCreate);
  if (!file.ok()) return file.status();
  Status written = (*file)->write_at(size_, bytes);
  if (written.ok()) size_ += bytes.size();
  return written;
}

}  // namespace backup
