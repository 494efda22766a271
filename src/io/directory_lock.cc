#include "io/directory_lock.h"

#include <fcntl.h>
#include <unistd.h>

namespace io {
namespace {

constexpr off_t kSharedByte = 0, kExclusiveByte = 1;

struct flock lock_of_bytes(short type, off_t first, off_t last) {
  struct flock range{};
  range.l_type = type;
  range.l_whence = SEEK_SET;
  range.l_start = first;
  range.l_len = last - first + 1;
  return range;
}

}  // namespace

base::Result<std::unique_ptr<DirectoryLock>> DirectoryLock::take(const std::string& dir, Mode mode) {
  const int fd = ::open(dir.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (fd < 0) return std::unique_ptr<DirectoryLock>();
  std::unique_ptr<DirectoryLock> lock(new DirectoryLock(fd));
  const off_t own_byte = mode == Mode::kShared ? kSharedByte : kExclusiveByte;
  struct flock own = lock_of_bytes(F_RDLCK, own_byte, own_byte);
  struct flock other = lock_of_bytes(F_WRLCK, mode == Mode::kShared ? kExclusiveByte : kSharedByte, kExclusiveByte);
  if (::fcntl(fd, F_OFD_SETLK, &own) != 0 || ::fcntl(fd, F_OFD_GETLK, &other) != 0) return std::unique_ptr<DirectoryLock>();
  if (other.l_type != F_UNLCK)
    return base::Status(base::Code::kFailedPrecondition, "lock " + dir + ": directory already locked");
  return lock;
}

DirectoryLock::~DirectoryLock() { ::close(fd_); }

}  // namespace io
