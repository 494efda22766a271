#include "datadir/repair/old_data.h"

#include <algorithm>
#include <map>

#include "base/log.h"
#include "datadir/member_database.h"
#include "datadir/proof/log_match.h"
#include "datadir/repair/set_aside.h"
#include "io/overlay_disk.h"
#include "io/tree.h"
#include "mvcc/index/store_image.h"
#include "mvcc/revision.h"
#include "storage/backend.h"
#include "storage/bolt/database_engine.h"
#include "storage/leveldb/left_over.h"
#include "storage/leveldb/leveldb_engine.h"
#include "storage/row_pairs.h"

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

StoreHead head_of_member(base::NodeId self, base::Index applied) {
  StoreHead head;
  head.index = applied;
  head.members = {self};
  return head;
}

bool is_earlier_state(const Result<StoreHead>& database, const StoreHead& store) {
  return database.ok() && database->index <= store.index &&
         std::ranges::any_of(store.members, [&database](base::NodeId id) { return database->members.contains(id); });
}

Result<bool> has_earlier_rows(io::Disk& disk, const std::string& database, const storage::Engine& store) {
  const auto file = storage::bolt::DatabaseEngine::open_unchecked(disk, database);
  if (!file.ok()) return file.status();
  int64_t newest_erased = 0;
  bool has_ended = false, agrees = true;
  const auto compare = [&](const storage::RowPair& row) {
    const mvcc::ParsedRowKey key = mvcc::parse_row_key(row.key).value_or(mvcc::ParsedRowKey());
    if (!row.first) {
      has_ended = has_ended || !key.tombstone;  // Releases differ in the tombstones that a compaction keeps.
      return true;
    }
    if (!row.second) newest_erased = key.revision.main;
    return agrees = !has_ended && (!row.second || *row.first == *row.second);
  };
  Status read = storage::for_each_row_pair(**file, store, storage::Bucket::kKey, compare);
  // Last, because the member may have compacted meanwhile.
  mvcc::StoreImage image;
  if (read.ok()) read = mvcc::read_compactions(storage::View({}, store, store.snapshot()), &image);
  if (!read.ok()) return read;
  return agrees && newest_erased <= std::max<int64_t>(image.compact_revision(), 0);
}

std::vector<OldData> find_old_data(const cluster::Config& config, io::Disk& disk, const StoreHead* store) {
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
  const MemberDatabase database(disk, config.member_dir());
  if (database.has_outdated() && (store == nullptr || !is_earlier_state(database.outdated_head(), *store)))
    found[database.outdated_path()] = io::tree_bytes(disk, database.outdated_path());
  std::vector<OldData> all;
  all.reserve(found.size());
  for (const auto& [path, bytes] : found) all.push_back({path, bytes});
  return all;
}

std::vector<std::string> find_own_copies(const cluster::Config& config, io::Disk& disk, const StoreHead& store,
                                         const storage::Engine& rows) {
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
  const MemberDatabase database(disk, config.member_dir());
  if (!is_earlier_state(database.outdated_head(), store)) return copies;
  const std::string outdated = database.outdated_path();
  const Result<bool> is_own = has_earlier_rows(disk, outdated, rows);
  if (is_own.ok() && *is_own) {
    copies.push_back(outdated);
    return copies;
  }
  // The new name records the finding, because a later compaction may erase the rows that show it.
  const Result<std::string> aside = is_own.ok() ? set_aside(disk, outdated) : is_own.status();
  base::log::warn("keeping a database that may be of another history",
                  {{"path", aside.ok() ? *aside : outdated},
                   {"reason", aside.ok() ? "its rows differ from the store's" : std::string(aside.status().text())},
                   base::log::shown()});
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
