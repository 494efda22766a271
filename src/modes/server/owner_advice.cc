#include "modes/server/owner_advice.h"

#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <filesystem>
#include <format>
#include <optional>

#include "base/text/shell_word.h"

namespace cli {
namespace {

namespace fs = std::filesystem;

constexpr size_t kUserEntryBytesMax = 16384;

struct Obstacle {
  fs::path path;
  uid_t owner;
};

// An image may have no names for its users.
std::string user_text(uid_t id) {
  std::array<char, kUserEntryBytesMax> buffer{};
  passwd entry = {};
  passwd* user = nullptr;
  (void)::getpwuid_r(id, &entry, buffer.data(), buffer.size(), &user);
  if (user == nullptr) return id == 0 ? "root" : std::format("user {}", id);
  return id == 0 ? user->pw_name : std::format("user {} ({})", id, user->pw_name);
}

std::optional<Obstacle> obstacle_at(const fs::path& path) {
  struct stat info = {};
  if (::stat(path.c_str(), &info) != 0 || info.st_uid == ::geteuid()) return std::nullopt;
  const int needed = R_OK | W_OK | (S_ISDIR(info.st_mode) ? X_OK : 0);
  if (::access(path.c_str(), needed) == 0 || errno != EACCES) return std::nullopt;
  return Obstacle{path, info.st_uid};
}

// At `dir`, or at the nearest directory above it that can be reached.
std::optional<Obstacle> obstacle_on_the_way(fs::path dir) {
  std::error_code error;
  while (!fs::exists(dir, error) && dir.has_relative_path()) dir = dir.parent_path();
  return obstacle_at(dir);
}

std::optional<Obstacle> obstacle_inside(const fs::path& dir) {
  std::error_code error;
  for (fs::recursive_directory_iterator entry(dir, error), end; !error && entry != end; entry.increment(error)) {
    if (entry->path().filename() == "lost+found") {
      entry.disable_recursion_pending();
    } else if (std::optional<Obstacle> found = obstacle_at(entry->path())) {
      return found;
    }
  }
  return std::nullopt;
}

// No remedy changes the owner of a directory above `dir`, which may be /var/lib.
std::string remedy(const fs::path& dir, const Obstacle& obstacle) {
  std::error_code error;
  if (fs::exists(dir, error)) {
    // chown -R does not follow a link.
    const fs::path target = fs::canonical(fs::is_symlink(obstacle.path, error) ? obstacle.path : dir, error);
    return std::format("run `chown -R {}:{} {}` as root", ::geteuid(), ::getegid(), base::shell_word(error ? dir : target));
  }
  if (error) return "let this user enter " + obstacle.path.string();
  return std::format("run `install -d -m 700 -o {} -g {} {}` as root", ::geteuid(), ::getegid(), base::shell_word(dir));
}

}  // namespace

base::Status with_owner_advice(const base::Status& error, const cluster::Config& config) {
  const bool is_denied = error.code() == base::Code::kPermissionDenied;
  for (const std::string& given : {config.data_dir, config.wal_dir}) {
    std::error_code no_working_dir;
    const fs::path dir = fs::absolute(given, no_working_dir);
    if (given.empty() || no_working_dir) continue;
    std::optional<Obstacle> obstacle = is_denied ? obstacle_on_the_way(dir) : std::nullopt;
    // LevelDB's errors do not tell a refusal from other failures.
    if (!obstacle) obstacle = obstacle_inside(is_denied ? dir : dir / "member/store");
    if (!obstacle) continue;
    return {
        error.code(),
        std::format("{}; etcd runs as {}, but {} belongs to {}: {}, or run etcd as the owner (Docker: --user {}; "
                    "Kubernetes: runAsUser or fsGroup{})",
                    error.text(), user_text(::geteuid()), obstacle->path.string(), user_text(obstacle->owner),
                    remedy(dir, *obstacle), obstacle->owner, obstacle->owner == 0 ? "; or the image that runs as root" : ""),
        error.cause()};
  }
  return error;
}

}  // namespace cli
