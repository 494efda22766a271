#include "io/reserved_blocks.h"

#include <fcntl.h>
#include <linux/btrfs.h>
#include <linux/magic.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <cstdint>
#include <fstream>
#include <optional>
#include <utility>
#include <vector>

#include "base/bytes.h"
#include "base/text/split.h"

namespace io {
namespace {

// Only the first namespace maps every user to itself (user_namespaces(7)).
bool is_in_first_user_namespace(const std::string& root) {
  uint64_t inside = 0, outside = 0, count = 0;
  std::ifstream(root + "/proc/self/uid_map") >> inside >> outside >> count;
  return inside == 0 && outside == 0 && count == UINT32_MAX;
}

}  // namespace

// A line is: ID PARENT MAJOR:MINOR SUBTREE MOUNT_POINT OPTIONS [TAG]... - TYPE SOURCE OPTIONS (proc_pid_mountinfo(5)).
bool is_reserved_for_root(dev_t device, const std::string& root) {
  if (!is_in_first_user_namespace(root)) return false;
  const std::string number = std::to_string(major(device)) + ":" + std::to_string(minor(device));
  std::ifstream mounts(root + "/proc/self/mountinfo");
  for (std::string line; std::getline(mounts, line);) {
    const std::vector<std::string> fields = base::split(line, ' ');
    if (fields.size() < 10 || fields[2] != number) continue;
    const std::string& type = fields[fields.size() - 3];
    const std::string options = "," + fields.back() + ",";
    const bool is_for_root = options.find(",resuid=") == std::string::npos || options.find(",resuid=0,") != std::string::npos;
    return (type == "ext2" || type == "ext3" || type == "ext4") && is_for_root;
  }
  return false;
}

bool may_use_reserved_blocks(int fd) {
  struct stat info{};
  if (::geteuid() != 0 || ::fstat(fd, &info) != 0) return false;
  // A nearly full disk is measured at every tick, and a host may have thousands of mounts.
  thread_local std::optional<std::pair<dev_t, bool>> answers[2];  // the store's disk and the log's
  for (const auto& answer : answers) {
    if (answer && answer->first == info.st_dev) return answer->second;
  }
  answers[1] = std::exchange(answers[0], std::pair(info.st_dev, is_reserved_for_root(info.st_dev)));
  return answers[0]->second;
}

// The kernel describes both counters in fs/btrfs/space-info.h.
uint64_t uncounted_bytes(int fd) {
  struct statfs kind{};
  if (::fstatfs(fd, &kind) != 0 || kind.f_type != BTRFS_SUPER_MAGIC) return 0;
  const int directory = ::openat(fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);  // `fd` may be O_PATH
  if (directory < 0) return 0;
  btrfs_ioctl_fs_info_args info{};
  const bool is_known = ::ioctl(directory, BTRFS_IOC_FS_INFO, &info) == 0;
  ::close(directory);
  if (!is_known) return 0;
  std::string uuid = base::hex_bytes({reinterpret_cast<const char*>(info.fsid), sizeof info.fsid});
  for (const size_t dash : {8u, 13u, 18u, 23u}) uuid.insert(dash, 1, '-');
  uint64_t promised = 0, allocated = 0;
  std::ifstream("/sys/fs/btrfs/" + uuid + "/allocation/data/bytes_may_use") >> promised;
  std::ifstream("/sys/fs/btrfs/" + uuid + "/allocation/data/bytes_reserved") >> allocated;
  return promised + allocated;
}

}  // namespace io
