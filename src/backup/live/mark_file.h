// Keeps this member's marks (when entries were applied) across a restart, in an append-only file. The file is not synced: a
// power cut only makes the times for --at less precise. Blocking; one thread at a time.
#pragma once

#include <span>
#include <string>
#include <vector>

#include "backup/records.h"
#include "io/disk.h"

namespace backup {

class MarkFile {
 public:
  MarkFile(io::Disk& disk, std::string path) : disk_(disk), path_(std::move(path)) {}
  // The marks before the first damaged one; none if the file cannot be read.
  std::vector<Mark> read();
  // Appends the marks, or with `replace` rewrites the file with them.
  base::Status write(std::span<const Mark> marks, bool replace);

 private:
  io::Disk& disk_;
  const std::string path_;
  uint64_t size_ = 0;
};

}  // namespace backup
