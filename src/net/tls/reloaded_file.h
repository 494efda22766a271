// Reads a TLS file again after a change, and keeps the last good version while the file is missing, empty or cut off. The first
// version is taken as it is, as in Go. Blocks; one thread at a time.
//
// A file that is cut off between two blocks looks like one from which a block was removed, and that must take effect. So a file
// that has lost its last blocks in place counts once it has stayed that short for kSettleTime. For revocations, that applies to
// any version with fewer lists. A file that is renamed into place is complete, and counts at once.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "base/status.h"

namespace net {

inline constexpr base::Duration kSettleTime = std::chrono::seconds(2);

// Changes with the file. It is the default if the file is missing.
struct FileMark {
  int64_t modified_ns = 0, size = -1;
  int64_t changed_ns = 0;  // also of the owner or mode, which may be why the last reload failed
  uint64_t inode = 0;
  friend bool operator==(const FileMark&, const FileMark&) = default;
};
FileMark file_mark(const std::string& path);

// Fails if the PEM text `fresh` is empty or ends inside a block, and the version `in_use` does not have that flaw too.
base::Status check_not_cut_off(const std::string& path, std::string_view in_use, std::string_view fresh);

// Follows the number of certificates or lists in a file.
class ShrinkGuard {
 public:
  // Whether the version that was just read, with `count` of them, may be used. Logs a warning if it then has fewer.
  bool admit(const std::string& path, size_t count);
  // Whether a version was held back, and has settled by now.
  bool is_due() const;
  // That version is gone.
  void cancel() { is_waiting_ = false; }

 private:
  size_t count_ = 0;  // of the version in use
  uint64_t inode_ = 0;
  size_t last_count_ = 0;   // of the version that was read last
  int64_t changed_ns_ = 0;  // since when the file has had that many
  bool is_waiting_ = false;
};

class ReloadedPem {
 public:
  // Returns why text() is older than the file, unless the guard holds it back.
  base::Status read(const std::string& path);
  // Nothing: no version could be read so far.
  const std::optional<std::string>& text() const { return text_; }
  const ShrinkGuard& guard() const { return guard_; }

 private:
  std::optional<std::string> text_;
  ShrinkGuard guard_;
};

}  // namespace net
