#include "datadir/location.h"

#include <algorithm>
#include <array>
#include <cstdlib>
#include <filesystem>

namespace datadir {

bool may_hold_member(io::Disk& disk, const std::string& dir) {
  const base::Result<io::FileInfo> member = disk.stat(io::join(dir, "member"));
  if (!member.ok()) return member.status().code() == base::Code::kPermissionDenied && disk.stat(dir).ok();
  // A start that has failed leaves only empty directories.
  return std::ranges::any_of(std::array{"member/wal", "member/snap", "member/store"}, [&](const char* part) {
    const base::Result<std::vector<std::string>> names = disk.list(io::join(dir, part));
    return names.ok() ? !names->empty() : names.status().code() == base::Code::kPermissionDenied;
  });
}

std::string default_data_dir(io::Disk& disk, const std::string& volume, const std::string& name) {
  if (may_hold_member(disk, volume)) return volume;
  for (const std::string& dir : {name + ".etcd", io::join(volume, name + ".etcd")}) {
    if (disk.stat(dir).ok()) return dir;
  }
  // Otherwise a container whose image was Bitnami's would start empty beside its data.
  if (std::string bitnami = "/bitnami/etcd/data"; may_hold_member(disk, bitnami)) return bitnami;
  // After a start with a wrong name, a member at the top would hide the right one for good.
  const base::Result<std::vector<std::string>> names = disk.list(volume);
  const auto is_named = [](const std::string& child) { return child.ends_with(".etcd"); };
  return names.ok() && std::ranges::any_of(*names, is_named) ? io::join(volume, name + ".etcd") : volume;
}

std::vector<std::string> find_other_data(io::Disk& disk, const std::string& data_dir, const std::string& name) {
  namespace fs = std::filesystem;
  const std::string parent = io::parent(data_dir);
  std::vector<std::string> candidates = {parent, io::join(parent, name + ".etcd"), name + ".etcd"};
  const char* const volume = std::getenv(kVolumeVariable);
  for (const std::string& dir : {data_dir, std::string(volume != nullptr ? volume : "")}) {
    const base::Result<std::vector<std::string>> children = dir.empty() ? std::vector<std::string>() : disk.list(dir);
    if (!children.ok()) continue;
    for (const std::string& child : *children) {
      // Helm charts use "data", and Debian's package "default".
      if (child.ends_with(".etcd") || child == "data" || child == "default") candidates.push_back(io::join(dir, child));
    }
  }
  std::vector<std::string> found;
  for (const std::string& dir : candidates) {
    if (!may_hold_member(disk, dir)) continue;
    std::error_code error;
    if (fs::equivalent(dir, data_dir, error)) continue;
    const std::string path = fs::canonical(dir, error).string();
    if (!error && std::ranges::find(found, path) == found.end()) found.push_back(path);
  }
  return found;
}

}  // namespace datadir
