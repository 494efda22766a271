// A checksum of a whole bbolt file, which has none for its rows. It also tells our export from a database that Go etcd has
// written to: it lies in the unused end of the older meta page, which bbolt's first commit overwrites. Blocking.
//
//   end of page 1     8 bytes "etcdseal", u64 size of the file, u32 CRC-32C of the file with zeros in place of the seal
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/status.h"
#include "io/disk.h"

namespace storage::bolt {

class Seal {
 public:
  // The next bytes that a Writer has given.
  void add(std::string_view bytes);
  // REQUIRES: `file` has all of them.
  base::Status write(io::File& file) const;

 private:
  uint64_t size_ = 0;
  uint32_t crc_ = 0;
};

base::Result<bool> is_sealed(io::Disk& disk, const std::string& path);
// Reads all of a sealed file, and accepts any other. kDataLoss: it has changed since it was sealed.
base::Status check_seal(io::Disk& disk, const std::string& path);

}  // namespace storage::bolt
