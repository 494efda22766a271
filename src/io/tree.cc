#include "io/tree.h"

namespace io {

using base::Code;
using base::Result;
using base::Status;

namespace {

Status remove_below(Disk& disk, const std::string& path, size_t depth) {
  // Before it is looked at: of a link to a folder only the link goes.
  const Status gone = disk.unlink(path);
  if (gone.ok()) return {};
  const Result<FileInfo> info = disk.stat(path);
  if (info.status().code() == Code::kNotFound) return {};
  if (!info.ok() || !info->is_dir) return gone;
  if (depth >= kTreeDepthMax) return Status(Code::kInvalidArgument, path + ": folders are nested too deeply");
  Result<std::vector<std::string>> names = disk.list(path);
  if (!names.ok()) return names.status();
  for (const std::string& name : *names) {
    Status removed = remove_below(disk, path + "/" + name, depth + 1);
    if (!removed.ok()) return removed;
  }
  return disk.remove_dir(path);
}

Status sync_below(Disk& disk, const std::string& dir, size_t depth) {
  if (depth >= kTreeDepthMax) return Status(Code::kInvalidArgument, dir + ": folders are nested too deeply");
  const Result<std::vector<std::string>> names = disk.list(dir);
  if (!names.ok()) return names.status();
  for (const std::string& name : *names) {
    const std::string path = join(dir, name);
    const Result<FileInfo> info = disk.stat(path);
    if (!info.ok()) return info.status();
    Status synced;
    if (info->is_dir) {
      synced = sync_below(disk, path, depth + 1);
    } else {
      const Result<std::unique_ptr<File>> file = disk.open(path, OpenMode::kReadWrite);
      synced = file.ok() ? (*file)->sync() : file.status();
    }
    if (!synced.ok()) return synced;
  }
  return disk.sync_dir(dir);
}

uint64_t bytes_below(Disk& disk, const std::string& path, size_t depth) {
  const Result<FileInfo> info = disk.stat(path);
  if (!info.ok() || !info->is_dir) return info.ok() ? info->size_bytes : 0;
  const Result<std::vector<std::string>> names = disk.list(path);
  if (!names.ok() || depth >= kTreeDepthMax) return 0;
  uint64_t bytes = 0;
  for (const std::string& name : *names) bytes += bytes_below(disk, join(path, name), depth + 1);
  return bytes;
}

}  // namespace

uint64_t tree_bytes(Disk& disk, const std::string& path) { return bytes_below(disk, path, 0); }

Status sync_tree(Disk& disk, const std::string& dir) { return sync_below(disk, dir, 0); }

Status remove_tree(Disk& disk, const std::string& path) { return remove_below(disk, path, 0); }

}  // namespace io
