#include "io/big_files.h"

#include <algorithm>

#include "io/real_disk.h"

namespace io {

using base::Code;
using base::Result;
using base::Status;

Status remove_in_slices(Disk& disk, const std::string& path) {
  const Result<std::unique_ptr<File>> file = disk.open(path, OpenMode::kReadWrite);
  if (Status done = disk.unlink(path); !done.ok()) return done;
  // A file that cannot be opened or shrunk is freed in one step.
  if (!file.ok() || count_names(**file) > 0) return {};
  const Result<uint64_t> size = (*file)->size();
  if (!size.ok() || *size <= kSliceBytes) return {};
  // The unlink must be durable first, or a power cut could bring back a truncated file.
  if (Status done = disk.sync_dir(parent(path)); !done.ok()) return done;
  for (uint64_t left = *size; left > kSliceBytes;) {
    left -= kSliceBytes;
    if (!(*file)->truncate(left).ok()) break;
  }
  return {};
}

Status clear_in_slices(File& file) {
  if (count_names(file) > 1) return Status(Code::kFailedPrecondition, "the file is hard-linked");
  const Result<uint64_t> size = file.size();
  if (!size.ok()) return size.status();
  for (uint64_t at = 0; at < *size; at += kSliceBytes) {
    if (Status done = make_zeros(file, at, std::min(kSliceBytes, *size - at)); !done.ok()) return done;
  }
  return {};
}

Status release_in_slices(File& file, uint64_t offset, uint64_t n) {
  if (count_names(file) > 1) return Status(Code::kFailedPrecondition, "the file is hard-linked");
  for (uint64_t at = 0; at < n; at += kSliceBytes) {
    if (Status done = punch_hole(file, offset + at, std::min(kSliceBytes, n - at)); !done.ok()) return done;
  }
  return {};
}

}  // namespace io
