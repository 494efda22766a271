// --ready-file: tells a test fixture that the member serves, and at which URLs, in one line of JSON.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "base/status.h"
#include "io/disk.h"
#include "lifecycle/embedding/settings.h"

namespace cli {

class ReadyFile {
 public:
  // `path`: a file, a named pipe, or /dev/fd/N for an inherited descriptor. Empty: nothing is written.
  explicit ReadyFile(std::string path) : path_(std::move(path)) {}

  // Checks the path, and removes the file of an earlier run, unless that member is still alive. Call it before the process
  // opens other descriptors.
  base::Status prepare();
  // Writes only once. A regular file appears whole, and stays locked until the process ends. A descriptor other than stdout
  // and stderr is closed afterwards. kUnavailable: call again, because a pipe is full, or a named one has no reader yet.
  base::Status write(const lifecycle::BoundUrls& urls);

 private:
  std::string path_;
  std::optional<int> descriptor_;
  bool is_regular_ = false, is_named_pipe_ = false;
  std::unique_ptr<io::File> lock_;  // shows other processes that the file is not stale
};

}  // namespace cli
