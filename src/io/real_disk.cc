#include "io/real_disk.h"

#include <dirent.h>
#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>

#include "base/no_wait.h"
#include "base/os/owner.h"
#include "base/text/errno_text.h"
#include "base/verify.h"
#include "io/file_descriptors.h"
#include "io/held_directories.h"
#include "io/page_cache.h"
#include "io/reserved_blocks.h"
#include "io/slow_read_detector.h"

namespace io {
namespace {

using base::Code;
using base::Result;
using base::Status;

Code code_of(int error) {
  switch (error) {
    case ENOENT:
    case ENOTDIR: return Code::kNotFound;
    case EEXIST: return Code::kAlreadyExists;
    case EACCES:
    case EPERM:
    case EROFS: return Code::kPermissionDenied;
    case ENOSPC:
    case EDQUOT:
    case EFBIG:
    case EMFILE:
    case ENFILE: return Code::kResourceExhausted;
    case ENOTEMPTY:
    case EBUSY: return Code::kFailedPrecondition;
    case EXDEV: return Code::kUnimplemented;  // a rename between file systems
    default: return Code::kInternal;
  }
}

// "open /data/x: no such file or directory", as in Go.
Status trouble(const char* call, const std::string& path, int error) {
  return Status(code_of(error), std::string(call) + " " + path + ": " + base::errno_text(error), base::cause_of_errno(error));
}

template <class Call>
auto retry(Call call) {
  decltype(call()) result;
  do {
    result = call();
  } while (result < 0 && errno == EINTR);
  return result;
}

// How a kernel, a file system or a seccomp profile says that it lacks an optional call.
bool is_unsupported(int error) { return error == ENOSYS || error == EOPNOTSUPP || error == EINVAL || error == EPERM; }

// The range is one byte past the end of any log segment. It conflicts with Go etcd's lock of the whole file, and on SMB, where
// locks are mandatory, it leaves the contents readable through other descriptors. Both functions return 0 or an errno.
int set_range_lock(int fd, short type) {
  struct flock range = {};
  range.l_type = type;
  range.l_whence = SEEK_SET;
  range.l_start = INT32_MAX - 1;
  range.l_len = 1;
  return retry([&] { return ::fcntl(fd, F_OFD_SETLK, &range); }) == 0 ? 0 : errno;
}

int set_flock(int fd, int type) {
  return retry([&] { return ::flock(fd, type | LOCK_NB); }) == 0 ? 0 : errno;
}

// Whether RWF_NOWAIT tells cached reads from others. Most file systems without it fail with EOPNOTSUPP, but some always answer
// EAGAIN. One answer serves the process, because only the files of the store are read without waiting.
enum class NoWaitSupport : uint8_t { kUntested, kOnlyRefused, kWorks, kMissing };
std::atomic<NoWaitSupport> g_no_wait{NoWaitSupport::kUntested};
SlowReadDetector g_slow_reads;  // in use with kMissing

ssize_t pread_no_wait(int fd, char* into, size_t n, uint64_t offset) {
  const iovec buffer{into, n};
  return retry([&] { return ::preadv2(fd, &buffer, 1, static_cast<off_t>(offset), RWF_NOWAIT); });
}

class RealFile final : public CachedFile {
 public:
  RealFile(int fd, std::string path) : fd_(fd), path_(std::move(path)) {}
  ~RealFile() override { ::close(fd_); }

  Result<size_t> read_at(uint64_t offset, char* into, size_t n) const override {
    if (base::NoWait::refused()) return base::NoWait::error();
    const NoWaitSupport support = g_no_wait.load(std::memory_order_relaxed);
    if (support == NoWaitSupport::kMissing) return read_timed(offset, into, n);
    if (base::NoWait::active()) return read_cached(offset, into, n, support);
    Result<size_t> got = read_waiting(offset, into, n);
    if (support == NoWaitSupport::kOnlyRefused && got.ok() && *got > 0) {
      char byte;  // It is cached now.
      g_no_wait = pread_no_wait(fd_, &byte, 1, offset) == 1 ? NoWaitSupport::kWorks : NoWaitSupport::kMissing;
    }
    return got;
  }

  Result<size_t> read_waiting(uint64_t offset, char* into, size_t n) const {
    size_t done = 0;
    while (done < n) {
      const ssize_t got = retry([&] { return ::pread(fd_, into + done, n - done, static_cast<off_t>(offset + done)); });
      if (got < 0) return trouble("read", path_, errno);
      if (got == 0) break;
      done += static_cast<size_t>(got);
    }
    return done;
  }

  // An error is a refusal too: the read that waits will report it.
  Result<size_t> read_cached(uint64_t offset, char* into, size_t n, NoWaitSupport support) const {
    size_t done = 0;
    ssize_t got = 0;
    while (done < n && (got = pread_no_wait(fd_, into + done, n - done, offset + done)) > 0) done += static_cast<size_t>(got);
    if (got < 0 && is_unsupported(errno)) {
      g_no_wait = NoWaitSupport::kMissing;
      return read_timed(offset, into, n);
    }
    if (support != NoWaitSupport::kWorks) g_no_wait = done > 0 ? NoWaitSupport::kWorks : NoWaitSupport::kOnlyRefused;
    if (done == n) return done;
    if (got < 0) return base::NoWait::refuse();
    // Linux 5.9 and 5.10 may return 0 before the end of the file.
    const Result<uint64_t> end = size();
    return end.ok() && offset + done >= *end ? Result<size_t>(done) : base::NoWait::refuse();
  }

  Result<size_t> read_timed(uint64_t offset, char* into, size_t n) const {
    if (base::NoWait::active() && g_slow_reads.expects_slow_read()) return base::NoWait::refuse();
    const auto began = std::chrono::steady_clock::now();
    Result<size_t> got = read_waiting(offset, into, n);
    g_slow_reads.record(n, std::chrono::steady_clock::now() - began);
    return got;
  }

  Result<size_t> read_device(uint64_t offset, char* into, size_t n) override {
    const int flags = ::fcntl(fd_, F_GETFL);
    const auto read = [&] { return ::pread(fd_, into, n, static_cast<off_t>(offset)); };
    const ssize_t got = ::fcntl(fd_, F_SETFL, flags | O_DIRECT) == 0 ? retry(read) : -1;
    const int error = errno;
    (void)::fcntl(fd_, F_SETFL, flags);
    if (got >= 0) return static_cast<size_t>(got);
    if (is_unsupported(error)) return Status(Code::kUnimplemented, "read " + path_ + ": cannot bypass the page cache");
    return trouble("read", path_, error);
  }

  Status write_at(uint64_t offset, std::string_view bytes) override {
    while (!bytes.empty()) {
      const ssize_t put = retry([&] { return ::pwrite(fd_, bytes.data(), bytes.size(), static_cast<off_t>(offset)); });
      if (put < 0) return trouble("write", path_, errno);
      bytes.remove_prefix(static_cast<size_t>(put));
      offset += static_cast<uint64_t>(put);
    }
    return {};
  }

  Status sync() override {
    // Not retried, not even when interrupted: what a failed sync did is unknown.
    if (::fdatasync(fd_) != 0) return trouble("fdatasync", path_, errno);
    return {};
  }

  Result<uint64_t> size() const override {
    struct stat info;
    if (::fstat(fd_, &info) != 0) return trouble("stat", path_, errno);
    return static_cast<uint64_t>(info.st_size);
  }

  size_t names() const {
    struct stat info;
    return ::fstat(fd_, &info) != 0 ? 1 : info.st_nlink;
  }

  // `mode`: that of fallocate.
  Status make_zeros(int mode, uint64_t offset, uint64_t n) {
    const auto call = [&] { return ::fallocate(fd_, mode, static_cast<off_t>(offset), static_cast<off_t>(n)); };
    if (retry(call) == 0) return {};
    if (is_unsupported(errno)) return Status(Code::kUnimplemented, "fallocate " + path_ + ": cannot zero a range");
    return trouble("fallocate", path_, errno);
  }

  Status truncate(uint64_t size_bytes) override {
    if (retry([&] { return ::ftruncate(fd_, static_cast<off_t>(size_bytes)); }) != 0) return trouble("truncate", path_, errno);
    return {};
  }

  Status allocate(uint64_t size_bytes) override {
    if (retry([&] { return ::fallocate(fd_, 0, 0, static_cast<off_t>(size_bytes)); }) == 0) return {};
    if (!is_unsupported(errno)) return trouble("fallocate", path_, errno);
    const Result<uint64_t> now = size();
    if (!now.ok()) return now.status();
    return *now < size_bytes ? truncate(size_bytes) : Status();
  }

  // Go etcd guards its log with a range lock, and its database with flock. We take both kinds, or the one that there is.
  Status lock() override {
    const bool shared = (::fcntl(fd_, F_GETFL) & O_ACCMODE) == O_RDONLY;
    const short range_type = shared ? F_RDLCK : F_WRLCK;
    const int flock_type = shared ? LOCK_SH : LOCK_EX;
    const int range_error = set_range_lock(fd_, range_type);
    if (range_error != 0 && !is_unsupported(range_error) && range_error != ENOLCK) return lock_status(range_error);
    const int flock_error = set_flock(fd_, flock_type);
    if (range_error != 0) return lock_status(flock_error);
    if (flock_error != EAGAIN && flock_error != EACCES) return {};

    // On an SMB share flock is a range lock too, so the conflict may be with our own.
    (void)set_range_lock(fd_, F_UNLCK);
    if (const int error = set_flock(fd_, flock_type); error != 0) return lock_status(error);
    if (set_range_lock(fd_, range_type) == 0) return {};  // It was another holder, which has just left.
    (void)set_flock(fd_, LOCK_UN);
    return lock_status(set_range_lock(fd_, range_type));
  }

 private:
  Status lock_status(int error) const {
    if (error == EAGAIN || error == EACCES) return Status(Code::kFailedPrecondition, "lock " + path_ + ": file already locked");
    return error == 0 ? Status() : trouble("lock", path_, error);
  }

  const int fd_;
  const std::string path_;
};

int flags_of(OpenMode how) {
  switch (how) {
    case OpenMode::kRead: return O_RDONLY;
    case OpenMode::kReadWrite: return O_RDWR;
    case OpenMode::kCreate: return O_RDWR | O_CREAT;
    case OpenMode::kCreateNew: return O_RDWR | O_CREAT | O_EXCL;
    case OpenMode::kTruncate: return O_RDWR | O_CREAT | O_TRUNC;
  }
  return O_RDONLY;
}

using Place = HeldDirectories::Place;

Place locate(const std::shared_ptr<HeldDirectories>& held, const std::string& path) {
  return held == nullptr ? Place{nullptr, path} : held->locate(path);
}

Place locate_name(const std::shared_ptr<HeldDirectories>& held, const std::string& path) {
  return held == nullptr ? Place{nullptr, path} : held->locate_name(path);
}

// `call` returns -1 on failure. Returns 0 or the errno value.
template <class Call>
int change_name(const std::shared_ptr<HeldDirectories>& held, const std::string& path, const Call& call) {
  const auto change = [&call](const Place& place) { return call(place) == 0 ? 0 : errno; };
  return held == nullptr ? change(Place{nullptr, path}) : held->change_name(path, change);
}

int open_at(const Place& place, int flags) {
  return retry([&] { return ::openat(place.fd(), place.name(), flags | O_CLOEXEC); });
}

std::atomic<int> g_file_descriptors_from = 0;

int move_descriptor_up(int fd) {
  const int lowest = g_file_descriptors_from;
  const int moved = fd < lowest ? ::fcntl(fd, F_DUPFD_CLOEXEC, lowest) : -1;
  if (moved < 0) return fd;
  ::close(fd);
  return moved;
}

}  // namespace

void place_file_descriptors_from(int lowest) { g_file_descriptors_from = lowest; }

Result<std::unique_ptr<File>> RealDisk::open(const std::string& path, OpenMode how, uint32_t mode) {
  const Place place = locate(held_, path);
  const auto for_owner = [&] { return base::open_for_owner(place.fd(), place.name(), flags_of(how) | O_CLOEXEC, mode); };
  const int fd = retry(for_owner);
  if (fd < 0) return trouble("open", path, errno);
  return std::unique_ptr<File>(std::make_unique<RealFile>(move_descriptor_up(fd), path));
}

Result<FileInfo> RealDisk::stat(const std::string& path) {
  struct stat info;
  const Place place = locate(held_, path);
  if (::fstatat(place.fd(), place.name(), &info, 0) != 0) return trouble("stat", path, errno);
  FileInfo out;
  out.size_bytes = static_cast<uint64_t>(info.st_size);
  out.mode = info.st_mode & 07777;
  out.is_dir = S_ISDIR(info.st_mode);
  return out;
}

Result<std::vector<std::string>> RealDisk::list(const std::string& dir) {
  const Place place = locate(held_, dir);
  const int fd = open_at(place, O_RDONLY | O_DIRECTORY);
  if (fd < 0) return trouble("open", dir, errno);
  DIR* stream = ::fdopendir(fd);
  if (stream == nullptr) {
    const int error = errno;
    ::close(fd);
    return trouble("open", dir, error);
  }
  std::vector<std::string> names;
  errno = 0;
  while (const dirent* entry = ::readdir(stream)) {
    const std::string_view name = entry->d_name;
    if (name != "." && name != "..") names.emplace_back(name);
    errno = 0;
  }
  const int error = errno;
  ::closedir(stream);
  if (error != 0) return trouble("readdir", dir, error);
  std::sort(names.begin(), names.end());
  return names;
}

Status RealDisk::make_dir(const std::string& dir, uint32_t mode) {
  if (held_ != nullptr && held_->holds(dir)) return trouble("mkdir", dir, EEXIST);
  const Place place = locate_name(held_, dir);
  if (base::mkdir_for_owner(place.fd(), place.name(), mode) != 0) return trouble("mkdir", dir, errno);
  return {};
}

Status RealDisk::remove_dir(const std::string& dir) {
  const int error = change_name(held_, dir, [](const Place& old) { return ::unlinkat(old.fd(), old.name(), AT_REMOVEDIR); });
  return error == 0 ? Status() : trouble("rmdir", dir, error);
}

Status RealDisk::rename(const std::string& from, const std::string& to) {
  // In the place of /dev/null or /dev/stdout a file would get what every program of this machine writes there.
  struct stat above, devices;
  if (::stat(parent(to).c_str(), &above) == 0 && ::stat("/dev", &devices) == 0 && above.st_dev == devices.st_dev &&
      above.st_ino == devices.st_ino) {
    return Status(Code::kInvalidArgument, "rename " + from + " " + to + ": cannot replace a device with a file");
  }
  const Place target = locate_name(held_, to);
  const int error =
      change_name(held_, from, [&](const Place& old) { return ::renameat(old.fd(), old.name(), target.fd(), target.name()); });
  return error == 0 ? Status() : trouble("rename", from + " " + to, error);
}

Status RealDisk::rename_new(const std::string& from, const std::string& to) {
  VERIFY(held_ == nullptr);
  // A second name excludes as well, on file systems (NFS) that cannot rename so.
  int error = ::renameat2(AT_FDCWD, from.c_str(), AT_FDCWD, to.c_str(), RENAME_NOREPLACE) == 0 ? 0 : errno;
  if (is_unsupported(error)) {
    error = ::link(from.c_str(), to.c_str()) == 0 ? 0 : errno;
    if (error == 0) return unlink(from);
    if (is_unsupported(error) || error == EMLINK) {
      return Status(Code::kUnimplemented, std::string(trouble("link", from + " " + to, error).text()));
    }
  }
  return error == 0 ? Status() : trouble("rename", from + " " + to, error);
}

Status RealDisk::exchange(const std::string& a, const std::string& b) {
  VERIFY(held_ == nullptr);
  if (::renameat2(AT_FDCWD, a.c_str(), AT_FDCWD, b.c_str(), RENAME_EXCHANGE) == 0) return {};
  const int error = errno;
  const Status failure = trouble("rename", a + " " + b, error);
  return is_unsupported(error) ? Status(Code::kUnimplemented, std::string(failure.text())) : failure;
}

Status RealDisk::unlink(const std::string& path) {
  const int error = change_name(held_, path, [](const Place& old) { return ::unlinkat(old.fd(), old.name(), 0); });
  return error == 0 ? Status() : trouble("remove", path, error);
}

Status RealDisk::sync_dir(const std::string& dir) {
  const Place place = locate(held_, dir);
  const int fd = open_at(place, O_RDONLY | O_DIRECTORY);
  if (fd < 0) return trouble("open", dir, errno);
  const int error = ::fsync(fd) == 0 ? 0 : errno;
  ::close(fd);
  return error == 0 ? Status() : trouble("fsync", dir, error);
}

Result<uint64_t> RealDisk::free_bytes(const std::string& path) {
  struct statvfs info;
  const Place place = locate(held_, path);
  const int fd = open_at(place, O_PATH);
  if (fd < 0) return trouble("statfs", path, errno);
  const int error = ::fstatvfs(fd, &info) == 0 ? 0 : errno;
  const bool has_reserve = may_use_reserved_blocks(fd);
  const uint64_t uncounted = uncounted_bytes(fd);
  ::close(fd);
  if (error != 0) return trouble("statfs", path, error);
  if (info.f_blocks == 0) return trouble("statfs", path, ENOSYS);  // as some FUSE file systems report
  const uint64_t available = static_cast<uint64_t>(info.f_bavail) * info.f_frsize;
  // ext4 keeps some of the reserved blocks for itself.
  constexpr uint64_t kKeptBytes = 16u << 20;
  const uint64_t unused = static_cast<uint64_t>(info.f_bfree) * info.f_frsize;
  return has_reserve && unused > available + kKeptBytes ? unused - kKeptBytes : available - std::min(available, uncounted);
}

std::optional<uint64_t> RealDisk::free_inodes(const std::string& path) {
  const int fd = open_at(locate(held_, path), O_PATH);
  if (fd < 0) return std::nullopt;
  struct statvfs info{};
  bool is_known = ::fstatvfs(fd, &info) == 0 && info.f_files != 0;
  // A network or FUSE file system may count its files and always report none free. So 0 needs a creation that fails.
  if (is_known && info.f_favail == 0) {
    const int unnamed = ::openat(fd, ".", O_TMPFILE | O_WRONLY | O_CLOEXEC, S_IRUSR | S_IWUSR);
    is_known = unnamed < 0 && (errno == ENOSPC || errno == EDQUOT);
    if (unnamed >= 0) ::close(unnamed);
  }
  ::close(fd);
  return is_known ? std::optional<uint64_t>(info.f_favail) : std::nullopt;
}

size_t count_names(const File& file) {
  const auto* real = dynamic_cast<const RealFile*>(&file);
  return real == nullptr ? 1 : real->names();
}

Status make_zeros(File& file, uint64_t offset, uint64_t n) {
  if (auto* real = dynamic_cast<RealFile*>(&file)) return real->make_zeros(FALLOC_FL_ZERO_RANGE, offset, n);
  return file.write_at(offset, std::string(n, '\0'));
}

Status punch_hole(File& file, uint64_t offset, uint64_t n) {
  auto* real = dynamic_cast<RealFile*>(&file);
  return real != nullptr ? real->make_zeros(FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, offset, n)
                         : make_zeros(file, offset, n);
}

}  // namespace io
