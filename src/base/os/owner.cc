#include "base/os/owner.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <filesystem>

#include "base/os/seccomp.h"

namespace base {
namespace {

std::atomic<uid_t> g_adopted_owner = 0;

// The directory of a path, if it is another user's and root is about to create something there. It is held open, so that its
// owner cannot swap it for a link in between.
class OwnedParent {
 public:
  OwnedParent(int directory, const std::string& path) {
    if (::geteuid() != 0) return;
    const size_t name_at = path.rfind('/', path.find_last_not_of('/')) + 1;
    name_ = path.substr(name_at);
    fd_ = ::openat(directory, name_at == 0 ? "." : path.substr(0, name_at).c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC);
    // A sticky directory is shared, like /tmp.
    is_owned_ = fd_ >= 0 && ::fstat(fd_, &info_) == 0 && info_.st_uid != 0 && (info_.st_mode & S_ISVTX) == 0;
  }
  ~OwnedParent() {
    const int error = errno;
    if (fd_ >= 0) ::close(fd_);
    errno = error;
  }
  OwnedParent(const OwnedParent&) = delete;
  OwnedParent& operator=(const OwnedParent&) = delete;

  bool is_owned() const { return is_owned_; }
  int open(int flags, mode_t mode = 0) const { return ::openat(fd_, name_.c_str(), flags | O_NOFOLLOW, mode); }
  int mkdir(mode_t mode) const { return ::mkdirat(fd_, name_.c_str(), mode); }
  // Root in a container may lack the capability. The file then stays its own.
  void hand_over(int fd) const {
    if (info_.st_uid != g_adopted_owner) return;
    [[maybe_unused]] const int result = ::fchown(fd, info_.st_uid, info_.st_gid);
  }

 private:
  int fd_ = -1;
  std::string name_;
  struct stat info_{};
  bool is_owned_ = false;
};

}  // namespace

// The filter of a container's first process allows the call, because the container's runtime needs it.
bool may_change_owners() {
  static const bool kMay = !may_have_seccomp_filter() || ::getpid() == 1 || survives_system_call(SYS_fchown);
  return kMay;
}

void adopt_owner_of(const std::string& member_dir) {
  struct stat info{};
  if (::geteuid() != 0 || ::stat(member_dir.c_str(), &info) != 0 || !S_ISDIR(info.st_mode) || info.st_uid == 0) return;
  std::error_code unreadable;
  if (!std::filesystem::is_empty(member_dir, unreadable) && may_change_owners()) g_adopted_owner = info.st_uid;
}

bool is_foreign_file(int directory, const std::string& path) {
  struct stat info{};
  return ::geteuid() == 0 && ::fstatat(directory, path.c_str(), &info, AT_SYMLINK_NOFOLLOW) == 0 && S_ISREG(info.st_mode) &&
         info.st_uid != 0 && info.st_uid != g_adopted_owner;
}

int open_for_owner(int directory, const std::string& path, int flags, mode_t mode) {
  if ((flags & O_CREAT) == 0) return ::openat(directory, path.c_str(), flags);
  if ((flags & O_TRUNC) != 0 && is_foreign_file(directory, path) && ::unlinkat(directory, path.c_str(), 0) == 0)
    flags |= O_EXCL;
  const OwnedParent parent(directory, path);
  if (!parent.is_owned()) return ::openat(directory, path.c_str(), flags, mode);
  // Only a new file changes its owner: an existing one may be a hard link to any other.
  const int fd = parent.open(flags | O_EXCL, mode);
  if (fd >= 0) parent.hand_over(fd);
  return fd < 0 && errno == EEXIST ? parent.open(flags, mode) : fd;
}

int mkdir_for_owner(int directory, const std::string& path, mode_t mode) {
  const OwnedParent parent(directory, path);
  if (!parent.is_owned()) return ::mkdirat(directory, path.c_str(), mode);
  if (parent.mkdir(mode) != 0) return -1;
  if (const int fd = parent.open(O_RDONLY | O_DIRECTORY | O_CLOEXEC); fd >= 0) {
    parent.hand_over(fd);
    ::close(fd);
  }
  return 0;
}

}  // namespace base
