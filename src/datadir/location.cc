#include "datadir/location.h"

#include <algorithm>
#include <filesystem>

namespace datadir {

bool may_hold_member(io::Disk& disk, const std::string& dir) {
  const base::Result<io::FileInfo> member = disk.stat(io::join(dir, "member"));
  return member.ok() ? member->is_dir : member.status().code() == base::Code::kPermissionDenied && disk.stat(dir).ok();
}

std::string default_data_dir(io::Disk& disk, const std::string& volume, const std::string& name) {
  if (may_hold_member(disk, volume)) return volume;
  for (const std::string& dir : {name + ".etcd", io::join(volume, name + ".etcd")}) {
    if (disk.stat(dir).ok()) return dir;
  }
  return volume;
}

std::vector<std::string> find_other_data(io::Disk& disk, const std::string& data_dir, const std::string& name) {
  namespace fs = std::filesystem;
  const std::string parent = io::parent(data_dir);
  std::vector<std::string> candidates = {parent, io::join(parent, name + ".etcd"), name + ".etcd"};
  if (const base::Result<std::vector<std::string>> children = disk.list(data_dir); children.ok()) {
    for (const std::string& child : *children) {
      // Helm charts use "data", and Debian's package "default".
      if (child.ends_with(".etcd") || child == "data" || child == "default") candidates.push_back(io::join(data_dir, child));
    }
  }
  std::vector<std::string> found;
  for (const std::string& dir : candidates) {
    // Other things are named "member" too, such as the configuration in /etc/etcd.
    if (!may_hold_member(disk, dir) || disk.stat(io::join(dir, "member/snap")).status().code() == base::Code::kNotFound)
      continue;
    std::error_code error;
    if (fs::equivalent(dir, data_dir, error)) continue;
    const std::string path = fs::canonical(dir, error).string();
    if (!error && std::ranges::find(found, path) == found.end()) found.push_back(path);
  }
  return found;
}

}  // namespace datadir
