#include "base/log_sinks.h"

#include <absl/time/clock.h>
#include <absl/time/time.h>
#include <fcntl.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>
#include <zlib.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <ctime>
#include <filesystem>
#include <fstream>
#include <set>
#include <utility>
#include <vector>

#include "base/os/owner.h"
#include "base/text/errno_text.h"

namespace base::log {
namespace {

// A log file may be a link, as to /dev/stdout.
int open_log_file(const std::string& path, int flags, mode_t mode) {
  const int fd = open_for_owner(AT_FDCWD, path, flags, mode);
  return fd < 0 && errno == ELOOP ? ::open(path.c_str(), flags, mode) : fd;
}

constexpr int kWriteWaitMs = 1000;

// Go's text of a failed system call on a path.
std::string system_error(std::string_view call, std::string_view path) {
  const std::string why = errno_text(errno);
  return std::string(call) + " " + std::string(path) + ": " + why;
}

Status sink_failure(std::string_view call, std::string_view path) {
  return Status(Code::kUnavailable, system_error(call, path));
}

// Returns how many bytes were written. If that is not all of them, errno says why.
size_t write_all(int fd, std::string_view data) {
  size_t written = 0;
  while (written < data.size()) {
    const ssize_t n = ::write(fd, data.data() + written, data.size() - written);
    if (n > 0) {
      written += static_cast<size_t>(n);
    } else if (n < 0 && errno == EAGAIN) {
      pollfd wait{fd, POLLOUT, 0};
      if (::poll(&wait, 1, kWriteWaitMs) <= 0) break;
    } else if (n == 0 || errno != EINTR) {
      break;
    }
  }
  return written;
}

// Ends a line that was written in part (a full disk) before it starts the next, so that the next one can be parsed.
class LineWriter {
 public:
  Status write(int fd, std::string_view name, std::string_view line) {
    if (torn_ && write_all(fd, "\n") == 0) return sink_failure("write", name);
    const size_t written = write_all(fd, line);
    torn_ = written > 0 && written < line.size();
    return written == line.size() ? Status() : sink_failure("write", name);
  }

 private:
  bool torn_ = false;
};

// Whether `path` still names the file that `fd` has open.
bool is_still_at(int fd, const std::string& path) {
  struct stat opened {};
  struct stat named {};
  return ::fstat(fd, &opened) == 0 && ::stat(path.c_str(), &named) == 0 && opened.st_dev == named.st_dev &&
         opened.st_ino == named.st_ino;
}

class DescriptorSink final : public Sink {
 public:
  DescriptorSink(int fd, bool owned) : fd_(fd), owned_(owned), name_("descriptor " + std::to_string(fd)) {}
  ~DescriptorSink() override {
    if (owned_) ::close(fd_);
  }
  Status write(Level, std::string_view line) override { return writer_.write(fd_, name_, line); }

 private:
  const int fd_;
  const bool owned_;
  const std::string name_;
  LineWriter writer_;
};

class PrivateFileSink final : public Sink {
 public:
  explicit PrivateFileSink(std::string path) : path_(std::move(path)) {}
  ~PrivateFileSink() override {
    if (fd_ >= 0) ::close(fd_);
  }

  Status open() {
    if (fd_ >= 0) ::close(fd_);
    fd_ = open_log_file(path_, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600);
    if (fd_ < 0) return Status(Code::kInvalidArgument, system_error("open", path_));
    // The group keeps its permissions, which a log collector may need. /dev/stdout can lead to a file that is not ours.
    struct stat info {};
    if (::fstat(fd_, &info) == 0 && S_ISREG(info.st_mode) && (info.st_mode & S_IRWXO) != 0 && !path_.starts_with("/dev/std")) {
      (void)::fchmod(fd_, info.st_mode & (S_IRWXU | S_IRWXG));
    }
    return {};
  }

  Status write(Level, std::string_view line) override {
    if (!is_still_at(fd_, path_)) {
      if (Status opened = open(); !opened.ok()) return opened;
    }
    return writer_.write(fd_, path_, line);
  }

 private:
  const std::string path_;
  int fd_ = -1;
  LineWriter writer_;
};

// Creates the successor of a log file with the same mode and owner. -1 if it exists.
int create_log_like(const struct stat& old, const std::string& path) {
  const int fd = ::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, old.st_mode & ALLPERMS);
  struct stat made{};
  if (fd >= 0 && ::fstat(fd, &made) == 0 && (made.st_uid != old.st_uid || made.st_gid != old.st_gid) && may_change_owners()) {
    [[maybe_unused]] const int needs_root = ::fchown(fd, old.st_uid, old.st_gid);
  }
  return fd;
}

// Replaces `path` with `path`.gz. After a failure only `path` remains.
void gzip_log_file(const std::string& path) {
  const std::string target = path + ".gz";
  std::ifstream in(path, std::ios::binary);
  struct stat info {};
  if (!in || ::stat(path.c_str(), &info) != 0) return;
  ::unlink(target.c_str());
  const int fd = create_log_like(info, target);
  if (fd < 0) return;
  gzFile out = ::gzdopen(fd, "wb");
  bool ok = out != nullptr;
  for (std::vector<char> buffer(64 << 10); ok && in;) {
    const std::streamsize bytes = in.read(buffer.data(), std::ssize(buffer)).gcount();
    ok = !in.bad() && ::gzwrite(out, buffer.data(), static_cast<unsigned>(bytes)) == bytes;
  }
  const bool closed = (out != nullptr ? ::gzclose(out) : ::close(fd)) == 0;
  ::unlink((ok && closed ? path : target).c_str());
}

// Keeps no state but the descriptor: the size and the backups are read from the file system.
class RotatingSink final : public Sink {
 public:
  RotatingSink(std::string path, Rotation rotation) : path_(std::move(path)), rotation_(rotation) {}
  ~RotatingSink() override {
    if (fd_ >= 0) ::close(fd_);
  }

  Status write(Level, std::string_view line) override {
    constexpr int64_t kMiB = 1 << 20;
    const int64_t limit_mb = rotation_.size_mb == 0 ? Rotation().size_mb : rotation_.size_mb;
    const int64_t room = std::clamp<int64_t>(limit_mb, 0, INT64_MAX / kMiB) * kMiB - std::ssize(line);
    if (room < 0) return Status(Code::kOutOfRange, "the line is longer than the size limit of " + path_.native());

    struct stat info {};
    const bool is_file = ::stat(path_.c_str(), &info) == 0 && S_ISREG(info.st_mode);
    const bool reopens = !is_still_at(fd_, path_.native());
    if (reopens) open(0600);
    const bool rotates = is_file && (fd_ < 0 || info.st_size > room || (reopens && info.st_size == room));
    if (rotates) {
      const std::filesystem::path backup = folder() / backup_name(rotation_.local_time ? local_now() : absl::Now());
      if (::rename(path_.c_str(), backup.c_str()) != 0) return sink_failure("rename", path_.native());
      if (const int created = create_log_like(info, path_.native()); created >= 0) ::close(created);
      open(info.st_mode & ALLPERMS);
    }
    if (fd_ < 0) return sink_failure("open", path_.native());
    if (reopens || rotates) apply_retention();
    return writer_.write(fd_, path_.native(), line);
  }

 private:
  static constexpr const char* kStampFormat = "-%E4Y-%m-%dT%H-%M-%E3S";
  static constexpr size_t kStampBytes = std::string_view("-2027-03-09T17-45-08.021").size();

  // The local time, as if it were UTC. absl::LocalTimeZone ignores a rule such as TZ=JST-9.
  static absl::Time local_now() {
    const time_t now = ::time(nullptr);
    tm local{};
    ::localtime_r(&now, &local);
    return absl::Now() + absl::Seconds(local.tm_gmtoff);
  }

  std::filesystem::path folder() const { return path_.has_parent_path() ? path_.parent_path() : "."; }

  void open(mode_t mode) {
    if (fd_ >= 0) ::close(fd_);
    std::error_code reported_by_open;
    std::filesystem::create_directories(folder(), reported_by_open);
    fd_ = open_log_file(path_.native(), O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, mode);
  }

  std::string backup_name(absl::Time time) const {
    return path_.stem().string() + absl::FormatTime(kStampFormat, time, absl::UTCTimeZone()) + path_.extension().string();
  }

  // Collects the times in the names of the backups. Only names that backup_name() reproduces count, with or without ".gz".
  std::set<absl::Time> backup_times() const {
    std::set<absl::Time> times;
    std::error_code error;
    for (std::filesystem::directory_iterator file(folder(), error), end; !error && file != end; file.increment(error)) {
      const std::string name = file->path().filename(), stem = path_.stem();
      absl::Time time;
      if (name.size() < stem.size() + kStampBytes) continue;
      if (!absl::ParseTime(kStampFormat, name.substr(stem.size(), kStampBytes), &time, nullptr)) continue;
      if (name == backup_name(time) || name == backup_name(time) + ".gz") times.insert(time);
    }
    return times;
  }

  void apply_retention() const {
    const std::set<absl::Time> times = backup_times();
    int64_t surplus = rotation_.backups > 0 ? std::ssize(times) - rotation_.backups : 0;
    for (const absl::Time time : times) {
      const std::string backup = folder() / backup_name(time);
      const bool is_expired = rotation_.age_days > 0 && absl::Now() - time > absl::Hours(24) * rotation_.age_days;
      if (surplus-- > 0 || is_expired) {
        ::unlink(backup.c_str());
        ::unlink((backup + ".gz").c_str());
      } else if (rotation_.compress) {
        gzip_log_file(backup);
      }
    }
  }

  const std::filesystem::path path_;
  const Rotation rotation_;
  int fd_ = -1;
  LineWriter writer_;
};

// systemd's native protocol: KEY=value lines in one datagram; falls back to stderr.
class JournalSink final : public Sink {
 public:
  JournalSink(int fd, std::string identifier) : fd_(fd), identifier_(std::move(identifier)) {}
  ~JournalSink() override { ::close(fd_); }

  Status write(Level level, std::string_view line) override {
    std::string_view text = line;
    if (text.ends_with('\n')) text.remove_suffix(1);
    std::string datagram = "PRIORITY=" + std::to_string(priority(level)) + "\nSYSLOG_IDENTIFIER=" + identifier_ + "\n";
    if (const std::string package = caller_folder(text); !package.empty()) datagram += "PACKAGE=" + package + "\n";
    // With a length, in case the text holds an end of line.
    datagram += "MESSAGE\n";
    uint64_t size = text.size();
    for (int i = 0; i < 8; ++i, size >>= 8) datagram += static_cast<char>(size & 0xff);
    datagram += text;
    datagram += '\n';
    if (::send(fd_, datagram.data(), datagram.size(), MSG_NOSIGNAL | MSG_DONTWAIT) >= 0) return {};
    return fallback_.write(STDERR_FILENO, "stderr", line);
  }

 private:
  static int priority(Level level) {
    switch (level) {
      case Level::kDebug: return 7;
      case Level::kInfo: return 6;
      case Level::kWarn: return 4;
      case Level::kError: return 3;
      case Level::kDPanic:
      case Level::kPanic:
      case Level::kFatal: return 2;
    }
    return 6;
  }

  // The folder of "caller":"folder/file.cc:12".
  static std::string caller_folder(std::string_view json) {
    constexpr std::string_view kKey = "\"caller\":\"";
    const size_t at = json.find(kKey);
    if (at == std::string_view::npos) return {};
    const std::string_view rest = json.substr(at + kKey.size());
    const std::string_view caller = rest.substr(0, rest.find('"'));
    const size_t slash = caller.rfind('/');
    return slash == std::string_view::npos ? "." : std::string(caller.substr(0, slash));
  }

  const int fd_;
  const std::string identifier_;
  LineWriter fallback_;
};

}  // namespace

std::unique_ptr<Sink> descriptor_sink(int fd, bool owned) { return std::make_unique<DescriptorSink>(fd, owned); }

Result<std::unique_ptr<Sink>> file_sink(const std::string& path) {
  const int fd = open_log_file(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0666);
  if (fd < 0) return Status(Code::kInvalidArgument, system_error("open", path));
  return descriptor_sink(fd, true);
}

Result<std::unique_ptr<Sink>> private_file_sink(const std::string& path) {
  auto sink = std::make_unique<PrivateFileSink>(path);
  if (Status opened = sink->open(); !opened.ok()) return opened;
  return std::unique_ptr<Sink>(std::move(sink));
}

std::unique_ptr<Sink> rotating_sink(std::string path, Rotation rotation) {
  return std::make_unique<RotatingSink>(std::move(path), rotation);
}

Result<std::unique_ptr<Sink>> journal_sink(const char* socket_path) {
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  if (std::strlen(socket_path) >= sizeof address.sun_path) return Status(Code::kInvalidArgument, "journal path too long");
  std::memcpy(address.sun_path, socket_path, std::strlen(socket_path));
  const int fd = ::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  if (fd < 0 || ::connect(fd, reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0) {
    const std::string why = system_error("connect", "");
    if (fd >= 0) ::close(fd);
    // "connect : no such file" without the empty path
    return Status(Code::kInvalidArgument, "can't find journal (dial unixgram " + std::string(socket_path) + ": connect" +
                                              why.substr(std::strlen("connect ")) + ")");
  }
  return std::unique_ptr<Sink>(std::make_unique<JournalSink>(fd, program_invocation_short_name));
}

}  // namespace base::log
