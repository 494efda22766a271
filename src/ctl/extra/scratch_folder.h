// A temporary folder that only we can read.
#pragma once

#include <string>
#include <string_view>

#include "base/status.h"

namespace ctl {

class ScratchFolder {
 public:
  ScratchFolder() = default;
  // Removes it with all that is in it, unless it is kept.
  ~ScratchFolder();
  ScratchFolder(const ScratchFolder&) = delete;
  ScratchFolder& operator=(const ScratchFolder&) = delete;

  // Once. `command` becomes a part of its name.
  base::Status make(std::string_view command);
  void keep() { kept_ = true; }
  const std::string& path() const { return path_; }

 private:
  std::string path_;  // empty: it is not there
  bool kept_ = false;
};

}  // namespace ctl
