// Deletes or zeroes large files in slices. A file system does either in one journal step, which blocks every sync on that disk:
// about 30 ms for 64 MB. Blocking; any thread.
#pragma once

#include <string>

#include "io/disk.h"

namespace io {

inline constexpr uint64_t kSliceBytes = 2u << 20;

// Like Disk::unlink. REQUIRES: the file has no readers.
base::Status remove_in_slices(Disk& disk, const std::string& path);
// Zeroes the whole file and keeps its space. Durable after the next sync. kFailedPrecondition: the file is hard-linked.
// kUnimplemented: the file system would have to write the zeros.
base::Status clear_in_slices(File& file);
// Frees the space of `n` bytes at `offset`, which then read as zeros. Errors as above.
base::Status release_in_slices(File& file, uint64_t offset, uint64_t n);

}  // namespace io
