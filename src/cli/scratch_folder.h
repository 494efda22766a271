// A temporary folder that only the current user can read.
#pragma once

#include <string>
#include <string_view>

#include "base/status.h"

namespace cli {

class ScratchFolder {
 public:
  ScratchFolder() = default;
  // Removes the folder and its contents, unless it was marked to be kept.
  ~ScratchFolder();
  ScratchFolder(const ScratchFolder&) = delete;
  ScratchFolder& operator=(const ScratchFolder&) = delete;

  // Creates the folder, below TMPDIR, with a name that begins with `name`. Call once.
  base::Status make(std::string_view name);
  void keep() { kept_ = true; }
  const std::string& path() const { return path_; }

 private:
  std::string path_;  // empty until it is created
  bool kept_ = false;
};

}  // namespace cli
