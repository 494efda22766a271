// A lock on a directory of the real disk. It needs no file, so taking it changes nothing there. Blocking; it never waits.
//
// A directory can be opened only for reading, which allows only read locks. So each mode has a byte of its own: a holder locks
// its byte, and then looks for other holders. Of two that race, both may fail. flock() is left to the operator's scripts.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "base/status.h"

namespace io {

class DirectoryLock {
 public:
  enum class Mode : uint8_t { kShared, kExclusive };

  // kFailedPrecondition: another holder, of this or another process, excludes this one. Null: there is nothing to lock, because
  // the directory cannot be opened or its file system has no such locks.
  static base::Result<std::unique_ptr<DirectoryLock>> take(const std::string& dir, Mode mode);
  ~DirectoryLock();
  DirectoryLock(const DirectoryLock&) = delete;
  DirectoryLock& operator=(const DirectoryLock&) = delete;

 private:
  explicit DirectoryLock(int fd) : fd_(fd) {}

  const int fd_;
};

}  // namespace io
