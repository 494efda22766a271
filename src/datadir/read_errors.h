// How a survey and the repair of a log treat blocks that give I/O errors. Blocking.
#pragma once

#include <memory>

#include "base/status.h"
#include "cluster/config.h"
#include "io/disk_wrappers.h"

namespace datadir {

// Notes the first read that fails with an I/O error, whatever its caller makes of it. If such errors have lasted, they become
// kDataLoss, so that each file's rule for a wrong byte applies. Its files may outlive it. Thread-safe.
class ReadErrorDisk final : public io::ForwardingDisk {
 public:
  ReadErrorDisk(io::Disk& inner, bool have_lasted);
  base::Status first_error() const;

 private:
  struct Errors;
  class File;
  std::unique_ptr<io::File> wrap(std::unique_ptr<io::File> file) override;

  const std::shared_ptr<Errors> errors_;
};

// Reads each file of the store, and each received database that is to be installed in it. Returns the first I/O error.
base::Status find_unreadable_block(io::Disk& disk, const cluster::Config& config);

}  // namespace datadir
