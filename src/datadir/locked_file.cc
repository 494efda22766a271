#include "datadir/locked_file.h"

namespace datadir {

using base::Code;
using base::Result;
using base::Status;

Result<std::unique_ptr<io::File>> open_locked(io::Disk& disk, const std::string& path, io::OpenMode mode,
                                              const WaitForLock& wait) {
  for (;;) {
    // Reopened each time, because the file may have been replaced.
    Result<std::unique_ptr<io::File>> file = disk.open(path, mode);
    if (!file.ok()) return file.status();
    Status locked = (*file)->lock();
    if (locked.ok()) return file;
    if (locked.code() != Code::kFailedPrecondition || !wait) return locked;
    if (!wait()) return lock_timed_out();
  }
}

}  // namespace datadir
