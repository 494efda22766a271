#include "modes/utl/init/staged_folder.h"

#include <algorithm>
#include <set>

#include "base/key_file.h"
#include "io/tree.h"

namespace cli::utl {

void StagedFolder::fail(base::Code code, std::string text) {
  if (status_.ok()) status_ = base::Status(code, std::move(text));
}

void StagedFolder::fail_at(const std::string& path, const base::Status& error) {
  const std::string text(error.text());
  fail(error.code(), text.find(full(path)) == std::string::npos ? full(path) + ": " + text : text);
}

StagedFolder::File* StagedFolder::find_staged(const std::string& path) {
  const auto found = std::ranges::find(files_, path, &File::first);
  return found == files_.end() ? nullptr : &*found;
}

bool StagedFolder::exists(const std::string& path) {
  return find_staged(path) != nullptr || take(io::exists(disk_, full(path)), path);
}

std::string StagedFolder::read(const std::string& path) {
  if (const File* staged = find_staged(path)) return staged->second;
  return take(base::decode_key_text(take(io::read_file(disk_, full(path), base::kKeyFileBytesMax), path), full(path)), path);
}

std::vector<std::string> StagedFolder::folders_in(const std::string& parent) {
  if (!exists(parent)) return {};
  std::vector<std::string> names = take(disk_.list(full(parent)), parent);
  std::erase_if(names, [&](const std::string& name) { return !take(disk_.stat(full(io::join(parent, name))), parent).is_dir; });
  return names;
}

bool StagedFolder::write(const std::string& path, std::string bytes) {
  if (exists(path) && read(path) == bytes) return false;
  if (File* staged = find_staged(path)) {
    staged->second = std::move(bytes);
  } else {
    files_.emplace_back(path, std::move(bytes));
  }
  return true;
}

base::Status StagedFolder::remove_now(const std::string& path) {
  const base::Result<std::vector<std::string>> names = disk_.list(full(path));
  if (names.ok() && !names->empty()) return {};
  const base::Status removed = io::remove_tree(disk_, full(path));
  return removed.ok() && exists(io::parent(path)) ? disk_.sync_dir(io::parent(full(path))) : removed;
}

base::Status StagedFolder::commit() {
  constexpr uint32_t kPublicFileMode = 0644;
  std::set<std::string> created;
  for (const auto& [path, bytes] : files_) {
    const std::string folder = io::parent(full(path));
    if (path.find('/') == std::string::npos || take(io::exists(disk_, folder), path)) continue;
    if (status_.ok()) status_ = io::make_dirs(disk_, io::parent(folder));
    if (status_.ok()) status_ = disk_.make_dir(folder);
    if (status_.ok()) created.insert(folder);
    if (status_.ok()) status_ = disk_.sync_dir(io::parent(folder));
  }
  std::ranges::stable_partition(files_, [&](const File& file) { return created.contains(io::parent(full(file.first))); });
  for (const auto& [path, bytes] : files_) {
    const uint32_t mode = path.ends_with(".crt") || path.ends_with(".crl") ? kPublicFileMode : io::kPrivateFileMode;
    if (status_.ok()) status_ = io::write_file_durably(disk_, full(path), bytes, mode);
  }
  if (!status_.ok()) {
    for (const std::string& folder : created) (void)io::remove_tree(disk_, folder);
  }
  for (const std::string& path : removed_) {
    if (status_.ok()) status_ = remove_now(path);
  }
  return status_;
}

}  // namespace cli::utl
