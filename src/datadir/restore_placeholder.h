// While a restore fills a data directory that has no member, an empty file holds the name `member`. Neither Go etcd nor any
// release can start on that, so a restore that is killed does not end in an empty cluster. Blocking.
#pragma once

#include <functional>
#include <string>

#include "base/status.h"
#include "io/disk.h"

namespace datadir {

// As io::RealDisk::exchange().
using Exchange = std::function<base::Status(const std::string& a, const std::string& b)>;

class RestorePlaceholder {
 public:
  // Does nothing if the name exists. If the directory cannot be written, the restore reports that. `disk` outlives this.
  RestorePlaceholder(io::Disk& disk, const std::string& data_dir);
  // Removes the file, unless it was there before or has been replaced.
  ~RestorePlaceholder();
  RestorePlaceholder(const RestorePlaceholder&) = delete;
  RestorePlaceholder& operator=(const RestorePlaceholder&) = delete;

 private:
  io::Disk& disk_;
  const std::string path_;
  bool is_owner_ = false;
};

bool is_restore_placeholder(io::Disk& disk, const std::string& member_dir);
// Renames the directory `from` over the placeholder: in one step, unless `exchange` is null or the file system lacks it.
base::Status replace_placeholder(io::Disk& disk, const std::string& from, const std::string& member_dir,
                                 const Exchange& exchange);

}  // namespace datadir
