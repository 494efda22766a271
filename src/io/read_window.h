// Reads ahead for a reader that walks through one file in small pieces, so that one system call serves many of them.
// Scattered reads and long ones go straight to the file. One thread at a time.
//
// The window is a copy from the moment of an earlier read. A reader of a file that changes must verify what it gets.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

#include "base/status.h"
#include "io/disk.h"

namespace io {

class ReadWindow {
 public:
  static constexpr size_t kBytesMax = 32u << 10;

  // As File::read_at(). An error in bytes that were not asked for is not reported.
  // REQUIRES: the same file in every call.
  base::Result<size_t> read_at(const File& file, uint64_t offset, char* into, size_t n);

 private:
  std::string bytes_;
  uint64_t offset_ = 0;         // of bytes_
  uint64_t next_ = UINT64_MAX;  // the end of the previous read
  size_t run_bytes_ = 0;        // read since the last jump
};

}  // namespace io
