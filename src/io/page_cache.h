// Finds blocks that have gone bad on the device while the page cache still holds them. Reads succeed until the cache drops such
// a stale block, and until then the member serves from the right copy. So nothing here evicts a page. Blocking.
//
// The file may be written meanwhile. Where a file system cannot read past its cache, or a Disk wraps its files, no block is
// stale.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

#include "base/status.h"
#include "io/disk.h"

namespace io {

// The unit in which a file system reads, and therefore fails. Writing a part of a block that is not cached reads it first.
inline constexpr size_t kFileBlockBytes = 4096;

// Compares [begin, end) of the file, as far as it exists. The error names the first stale block: kDataLoss if the device has
// other bytes, or the device's I/O error. A block that the cache cannot give either is left to the file's readers.
// REQUIRES: `begin` is a multiple of kFileBlockBytes.
base::Status check_device_matches_cache(Disk& disk, const std::string& path, uint64_t begin, uint64_t end);

// What the files of a Disk implement for this. One thread at a time, also for reads.
class CachedFile : public File {
 public:
  // As read_at(), but from the device, after pending writes of that range. kUnimplemented if the file system cannot.
  // REQUIRES: all three arguments are multiples of kFileBlockBytes.
  virtual base::Result<size_t> read_device(uint64_t offset, char* into, size_t n) = 0;
};

}  // namespace io
