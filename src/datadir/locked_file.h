// Opens a file with its lock held. bbolt protects its database this way; a reader that ignores the lock can see a torn state.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "io/disk.h"

namespace datadir {

// Called between attempts while another process holds the lock; returns false to give up. Empty: do not wait.
using WaitForLock = std::function<bool()>;

// kRead takes a shared lock. Besides the errors of opening: kFailedPrecondition `... file already locked` without `wait`,
// kDeadlineExceeded `timeout` with it.
base::Result<std::unique_ptr<io::File>> open_locked(io::Disk& disk, const std::string& path, io::OpenMode mode,
                                                    const WaitForLock& wait);

}  // namespace datadir
