#include "cli/scratch_folder.h"

#include <stdlib.h>

#include <cerrno>
#include <filesystem>

#include "net/sys.h"

namespace cli {

using base::Status;

ScratchFolder::~ScratchFolder() {
  std::error_code ignored;
  if (!path_.empty() && !kept_) std::filesystem::remove_all(path_, ignored);
}

Status ScratchFolder::make(std::string_view name) {
  std::error_code error;
  std::string path = std::filesystem::temp_directory_path(error).string() + "/" + std::string(name) + "-XXXXXX";
  if (!error && ::mkdtemp(path.data()) == nullptr) error.assign(errno, std::generic_category());
  if (error) {
    return Status(base::Code::kUnknown, "cannot make a temporary folder: " + net::errno_text(error.value()) + "; set TMPDIR");
  }
  path_ = std::move(path);
  return {};
}

}  // namespace cli
