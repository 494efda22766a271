// The checksum of a bbolt file that this program has written last (page.h). bbolt itself has none for its rows. Blocking.
//
// Release 9 sealed the whole file at the end of page 1, which any later commit overwrites:
//   8 bytes "etcdseal", u64 size of the file, u32 CRC-32C of the file with zeros in place of the seal
#pragma once

#include <memory>
#include <string>

#include "base/status.h"
#include "io/disk.h"
#include "storage/bolt/reader.h"

namespace storage::bolt {

// False also for a file that is no database.
base::Result<bool> is_sealed(io::Disk& disk, const std::string& path);
// For callers that read all rows. kDataLoss, here or at the end of the walk: it has changed since it was sealed.
base::Result<std::unique_ptr<Reader>> open_verifying(io::Disk& disk, const std::string& path);
// The same for a file that is open already.
base::Result<std::unique_ptr<Reader>> open_verifying(std::unique_ptr<io::File> file, const std::string& path);
// Makes that walk through a sealed file, and accepts any other.
base::Status check_seal(io::Disk& disk, const std::string& path);
// The newest meta with its checksum, with which an Appender leaves the file sealed. Unless the meta has one, this reads all
// pages. kDataLoss: they are damaged.
base::Result<Meta> meta_with_checksum(io::Disk& disk, const std::string& path);

}  // namespace storage::bolt
