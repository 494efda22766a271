// Reads what is left of a file that has unreadable blocks. Blocking.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

#include "base/status.h"
#include "io/disk.h"

namespace io {

// Sets `into` to the `n` bytes at `offset`. Each block that gives an I/O error reads as bytes of 0xff, which no log takes for a
// record or for its end. So does what lies beyond the file. Other errors are returned.
base::Status read_around_bad_blocks(const File& file, uint64_t offset, size_t n, std::string* into);
// As read_file(), with such blocks.
base::Result<std::string> read_file_around_bad_blocks(Disk& disk, const std::string& path, size_t bytes_max);

}  // namespace io
