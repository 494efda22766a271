// Reads member/snap/db in bounded steps, and verifies its seal. The file only grows, so the check of the state that it had at
// the first step is not disturbed by later commits. Blocking; one thread at a time.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <utility>

#include "base/status.h"
#include "io/disk.h"
#include "storage/bolt/reader.h"

namespace member {

class DatabaseCheck {
 public:
  // `disk` outlives this.
  DatabaseCheck(io::Disk& disk, std::string path) : disk_(disk), path_(std::move(path)) {}

  // Returns the bytes that it has read. After an error, each further call gives the same.
  base::Result<uint64_t> step();
  // Also if the file is missing or has no seal, or was deleted or replaced meanwhile.
  bool done() const { return is_done_; }
  // Of a file that has passed the whole check; otherwise 0.
  uint64_t file_bytes() const { return file_bytes_; }

 private:
  base::Status open();
  base::Status read_rows(uint64_t up_to_bytes);

  io::Disk& disk_;
  const std::string path_;
  std::unique_ptr<storage::bolt::Reader> rows_;  // null before the first step, and after the last
  base::Status error_;
  bool is_done_ = false;
  uint64_t file_bytes_ = 0;
};

}  // namespace member
