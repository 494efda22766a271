#include "sim/harness/files.h"

#include <algorithm>
#include <memory>

#include "base/verify.h"
#include "datadir/index/saved_index.h"
#include "sim/harness/probe.h"

namespace sim {

std::vector<std::string> list_files(io::Disk& disk, const std::string& dir) {
  std::vector<std::string> files, folders = {dir};
  while (!folders.empty()) {
    const std::string folder = folders.back();
    folders.pop_back();
    const base::Result<std::vector<std::string>> names = disk.list(folder);
    if (!names.ok()) continue;
    for (const std::string& name : *names) {
      const std::string path = io::join(folder, name);
      const base::Result<io::FileInfo> info = disk.stat(path);
      if (info.ok()) (info->is_dir ? folders : files).push_back(path);
    }
  }
  return files;
}

std::vector<std::string> list_index_files(io::Disk& disk, const std::string& member_dir) {
  std::vector<std::string> files = list_files(disk, member_dir);
  const std::string prefix = io::join(member_dir, std::string(datadir::kIndexFilePrefix));
  std::erase_if(files, [&prefix](const std::string& path) { return !path.starts_with(prefix); });
  std::ranges::sort(files);
  return files;
}

std::string damage_index_file(io::MemDisk& disk, const std::string& member_dir, base::Rng& rng) {
  const std::vector<std::string> files = list_index_files(disk, member_dir);
  if (files.empty()) return {};
  const std::string& path = rng.one_in(3) ? files[rng.below(files.size())] : files.back();
  const uint64_t size = disk.stat(path)->size_bytes;
  if (size == 0 || rng.one_in(3)) {
    VERIFY(disk.unlink(path).ok() && disk.sync_dir(member_dir).ok());
    probe("an index file was deleted");
    return path + " is deleted";
  }
  const uint64_t offset = rng.below(size);
  const base::Result<std::unique_ptr<io::File>> file = disk.open(path, io::OpenMode::kReadWrite);
  VERIFY(file.ok());
  const bool truncates = rng.one_in(2);
  if (truncates) VERIFY((*file)->truncate(offset).ok());
  VERIFY((*file)->sync().ok());
  if (!truncates) disk.damage_for_test(path, offset, static_cast<uint8_t>(1u << rng.below(8)));
  probe(truncates ? "an index file was truncated" : "a bit of an index file was flipped");
  return path + (truncates ? " is truncated at " : " has a flipped bit at ") + std::to_string(offset);
}

}  // namespace sim
