#include "datadir/repair/old_data.h"

#include <map>

#include "base/log.h"
#include "datadir/proof/log_match.h"
#include "datadir/repair/set_aside.h"
#include "datadir/store_head.h"
#include "io/overlay_disk.h"
#include "io/tree.h"
#include "storage/leveldb/left_over.h"
#include "storage/leveldb/leveldb_engine.h"

namespace datadir {
namespace {

using base::Result;
using base::Status;

// The paths in `dir` whose names contain `part`.
std::vector<std::string> paths_with(io::Disk& disk, const std::string& dir, std::string_view part) {
  std::vector<std::string> paths;
  const Result<std::vector<std::string>> names = disk.list(dir);
  if (!names.ok()) return paths;
  for (const std::string& name : *names) {
    if (name.find(part) != std::string::npos) paths.push_back(io::join(dir, name));
  }
  return paths;
}

// Whether `name` is `stem`.set-aside-N. An operator's rename, even by a suffix, protects a copy.
bool is_numbered_copy(std::string_view name, const std::string& stem) {
  const std::string prefix = stem + kSetAsideInfix;
  return name.size() > prefix.size() && name.starts_with(prefix) &&
         name.find_first_not_of("0123456789", prefix.size()) == std::string_view::npos;
}

// Whether the log has the last request that the store in `dir` has applied.
bool is_store_of_log(io::Disk& disk, const std::string& dir, const std::string& wal_dir) {
  io::OverlayDisk unchanged(disk);  // LevelDB writes when it opens.
  const auto engine = storage::LevelDbEngine::open(unchanged, dir);
  const Result<StoreHead> head = engine.ok() ? read_store_head(**engine) : engine.status();
  if (!head.ok() || !head->last_request) return false;
  const Result<RequestInLog> found = find_request_in_files(disk, wal_dir, *head->last_request);
  return found.ok() && *found == RequestInLog::kFound;
}

}  // namespace

std::vector<OldData> find_old_data(const cluster::Config& config, io::Disk& disk) {
  std::map<std::string, uint64_t> found;
  const auto add = [&](const std::string& dir, std::string_view part) {
    for (const std::string& path : paths_with(disk, dir, part)) found[path] = io::tree_bytes(disk, path);
  };
  // Files with one suffix were set aside together.
  const auto add_by_suffix = [&](const std::string& dir, std::string_view part) {
    for (const std::string& path : paths_with(disk, dir, part))
      found[io::join(dir, "*" + path.substr(path.rfind(part)))] += io::tree_bytes(disk, path);
  };
  add(config.data_dir, io::base_name(config.member_dir()) + kSetAsideInfix);
  add(config.member_dir(), kSetAsideInfix);
  add(config.member_dir(), io::base_name(config.paths().purged_store()));
  add(config.snap_dir(), kSetAsideInfix);
  add(config.effective_wal_dir(), storage::kWalDamagedName);
  add_by_suffix(config.effective_wal_dir(), std::string(".wal") + kSetAsideInfix);
  add_by_suffix(config.paths().store(), storage::kLeftOverInfix);
  std::vector<OldData> all;
  all.reserve(found.size());
  for (const auto& [path, bytes] : found) all.push_back({path, bytes});
  return all;
}

std::vector<std::string> find_own_copies(const cluster::Config& config, io::Disk& disk) {
  const std::string wal_dir = config.effective_wal_dir();
  const cluster::Paths paths = config.paths();
  std::vector<std::string> copies = paths_with(disk, config.snap_dir(), ".snap.broken");
  for (const std::string& path : paths_with(disk, config.member_dir(), "")) {
    const bool is_own = path == paths.purged_store() || is_numbered_copy(path, paths.purged_store()) ||
                        is_numbered_copy(path, paths.store()) || is_numbered_copy(path, paths.recent_writes()) ||
                        (is_numbered_copy(path, paths.displaced_store()) && is_store_of_log(disk, path, wal_dir));
    if (is_own && !has_diverged(disk, path)) copies.push_back(path);
  }
  for (const std::string& path : paths_with(disk, wal_dir, kSetAsideInfix)) {
    if (is_numbered_copy(io::base_name(path), storage::kWalDamagedName)) copies.push_back(path);
  }
  return copies;
}

Status remove_copies(io::Disk& disk, const std::vector<std::string>& paths) {
  for (const std::string& path : paths) {
    Status done = io::remove_tree(disk, path);
    if (done.ok()) done = disk.sync_dir(io::parent(path));
    if (!done.ok()) return done;
    base::log::info("removed an old copy of this member's data", {{"path", path}, base::log::shown()});
  }
  return {};
}

}  // namespace datadir
