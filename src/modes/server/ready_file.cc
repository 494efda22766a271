#include "modes/server/ready_file.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <charconv>
#include <string_view>

#include "base/json/writer.h"
#include "datadir/locked_file.h"
#include "io/real_disk.h"
#include "net/sys.h"

namespace cli {
namespace {

base::Status ready_file_error(const std::string& path) {
  return {base::Code::kInvalidArgument, path + ": " + net::errno_text(errno)};
}

// Opening such a path again would fail for a socket, and would leave the inherited descriptor open.
std::optional<int> descriptor_named_by(std::string_view path) {
  constexpr std::string_view kFolder = "/dev/fd/";
  if (path == "/dev/stdout" || path == "-") return STDOUT_FILENO;
  if (path == "/dev/stderr") return STDERR_FILENO;
  if (!path.starts_with(kFolder)) return std::nullopt;
  int number = -1;
  const char* const end = path.data() + path.size();
  return std::from_chars(path.data() + kFolder.size(), end, number).ptr == end ? number : -1;
}

bool write_all(int fd, std::string_view bytes) {
  while (!bytes.empty()) {
    const ssize_t written = ::write(fd, bytes.data(), bytes.size());
    if (written < 0 && errno != EINTR) return false;
    if (written > 0) bytes.remove_prefix(static_cast<size_t>(written));
  }
  return true;
}

}  // namespace

base::Status ReadyFile::prepare() {
  if (path_.empty()) return {};
  descriptor_ = descriptor_named_by(path_);
  if (descriptor_) {
    const int flags = ::fcntl(*descriptor_, F_GETFL);
    if (flags >= 0 && (flags & O_ACCMODE) != O_RDONLY) return {};
    errno = EBADF;
    return ready_file_error(path_);
  }
  struct stat info{};
  const bool exists = ::stat(path_.c_str(), &info) == 0;
  if (exists && S_ISDIR(info.st_mode)) {
    errno = EISDIR;
    return ready_file_error(path_);
  }
  is_regular_ = !exists || S_ISREG(info.st_mode);
  is_named_pipe_ = exists && S_ISFIFO(info.st_mode);
  if (!is_regular_) return {};
  io::RealDisk disk;
  const base::Status unlocked = datadir::open_locked(disk, path_, io::OpenMode::kReadWrite, nullptr).status();
  if (unlocked.code() == base::Code::kFailedPrecondition) return {};
  // The folder may be the data directory, which does not exist yet.
  return exists && ::unlink(path_.c_str()) != 0 ? ready_file_error(path_) : base::Status();
}

base::Status ReadyFile::write(const lifecycle::BoundUrls& urls) {
  if (path_.empty()) return {};
  base::JsonWriter json;
  json.begin_object();
  json.key("client_http_urls").array(urls.client_http);
  json.key("client_urls").array(urls.client);
  json.key("metrics_urls").array(urls.metrics);
  json.key("peer_urls").array(urls.peer);
  const std::string line = json.end_object().take() + "\n";
  const std::string target = is_regular_ ? path_ + ".tmp" : path_;
  const int fd =
      descriptor_ ? *descriptor_ : ::open(target.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NONBLOCK, 0644);
  pollfd room{fd, POLLOUT, 0};
  if (fd < 0 ? is_named_pipe_ && errno == ENXIO : ::poll(&room, 1, 0) == 0) {
    if (fd >= 0) descriptor_ = fd;
    return {base::Code::kUnavailable, path_ + ": nobody reads it yet"};
  }
  const std::string path = std::exchange(path_, {});
  if (fd >= 0 && is_regular_) {
    // Shared, so that readers may lock it too. Without locks, a second start takes the file for stale.
    io::RealDisk disk;
    if (auto locked = datadir::open_locked(disk, target, io::OpenMode::kRead, nullptr); locked.ok()) lock_ = std::move(*locked);
  }
  const bool is_written = fd >= 0 && write_all(fd, line) && (!is_regular_ || ::rename(target.c_str(), path.c_str()) == 0);
  base::Status status = is_written ? base::Status() : ready_file_error(path);
  if (fd > STDERR_FILENO) ::close(fd);
  return status;
}

}  // namespace cli
