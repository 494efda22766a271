#include "io/held_directories.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <utility>

#include "base/text/split.h"
#include "io/disk.h"

namespace io {
namespace {

enum class Presence : uint8_t { kInPlace, kMissing, kReplaced };

// ".." stays, because it may follow a symbolic link.
std::string comparable_path(const std::string& path) {
  std::string out = path.starts_with('/') ? "/" : "";
  for (const std::string& part : base::split(path, '/')) {
    if (!part.empty() && part != ".") out = join(out, part);
  }
  return out;
}

bool is_below(const std::string& path, const std::string& dir) {
  return path.size() > dir.size() && path.starts_with(dir) && path[dir.size()] == '/';
}

}  // namespace

class HeldDirectories::Descriptor {
 public:
  explicit Descriptor(int fd) : fd_(fd) {}
  ~Descriptor() { ::close(fd_); }
  Descriptor(const Descriptor&) = delete;
  Descriptor& operator=(const Descriptor&) = delete;

  int fd() const { return fd_; }

  // The descriptor keeps the inode from being reused.
  Presence presence_at(const Place& place) const {
    struct stat held{}, found{};
    if (::fstat(fd_, &held) != 0) return errno == ESTALE ? Presence::kMissing : Presence::kInPlace;
    if (::fstatat(place.fd(), place.name(), &found, 0) != 0) {
      return errno == ENOENT || errno == ENOTDIR ? Presence::kMissing : Presence::kInPlace;
    }
    return held.st_dev == found.st_dev && held.st_ino == found.st_ino ? Presence::kInPlace : Presence::kReplaced;
  }

 private:
  const int fd_;
};

int HeldDirectories::Place::fd() const { return directory == nullptr ? AT_FDCWD : directory->fd(); }

HeldDirectories::HeldDirectories(const std::vector<std::string>& dirs) {
  for (const std::string& dir : dirs) {
    // The kernel holds the working directory and the root.
    if (std::string name = comparable_path(dir); !name.empty() && name != "/") dirs_.emplace(std::move(name), nullptr);
  }
}

HeldDirectories::Place HeldDirectories::locate_locked(const std::string& path, bool is_name) {
  const std::string wanted = comparable_path(path);
  std::shared_ptr<const Descriptor> innermost;
  size_t skipped = 0;
  for (auto& [dir, held] : dirs_) {
    if (!is_below(wanted, dir) && (is_name || wanted != dir)) continue;
    if (held == nullptr) {
      const Place place{innermost, dir.substr(skipped)};
      const int fd = ::openat(place.fd(), place.name(), O_PATH | O_DIRECTORY | O_CLOEXEC);
      if (fd < 0) break;  // The caller's own call reports the reason.
      held = std::make_shared<const Descriptor>(fd);
    }
    innermost = held;
    skipped = dir.size() + 1;
  }
  if (innermost == nullptr) return {nullptr, path};
  return {innermost, skipped > wanted.size() ? "." : wanted.substr(skipped)};
}

HeldDirectories::Place HeldDirectories::locate(const std::string& path) {
  const std::lock_guard lock(mutex_);
  return locate_locked(path, false);
}

HeldDirectories::Place HeldDirectories::locate_name(const std::string& path) {
  const std::lock_guard lock(mutex_);
  return locate_locked(path, true);
}

bool HeldDirectories::holds(const std::string& dir) const {
  const std::lock_guard lock(mutex_);
  const auto found = dirs_.find(comparable_path(dir));
  return found != dirs_.end() && found->second != nullptr;
}

void HeldDirectories::release(const std::string& dir) {
  const std::lock_guard lock(mutex_);
  if (const auto found = dirs_.find(comparable_path(dir)); found != dirs_.end()) found->second.reset();
}

int HeldDirectories::change_name(const std::string& path, const std::function<int(const Place&)>& change) {
  const std::string name = comparable_path(path);
  const auto found = dirs_.find(name);
  // Deleting a large file takes long, so other names change without the mutex.
  if (found == dirs_.end()) return change(locate_name(path));
  const std::lock_guard lock(mutex_);
  const Place place = locate_locked(path, true);
  if (found->second != nullptr && found->second->presence_at(place) != Presence::kInPlace) return ENOENT;
  if (const int error = change(place); error != 0) return error;
  for (auto& [dir, held] : dirs_) {
    if (dir == name || is_below(dir, name)) held.reset();
  }
  return 0;
}

bool HeldDirectories::is_replaced(const std::string& dir) const {
  const std::lock_guard lock(mutex_);
  const auto found = dirs_.find(comparable_path(dir));
  return found != dirs_.end() && found->second != nullptr && found->second->presence_at({nullptr, dir}) == Presence::kReplaced;
}

base::Status HeldDirectories::check_in_place() const {
  const std::lock_guard lock(mutex_);
  for (const auto& [dir, held] : dirs_) {
    const Presence presence = held == nullptr ? Presence::kInPlace : held->presence_at({nullptr, dir});
    if (presence == Presence::kInPlace) continue;
    return {base::Code::kNotFound, dir + (presence == Presence::kReplaced ? " was replaced" : " was moved or deleted")};
  }
  return {};
}

}  // namespace io
