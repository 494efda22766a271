#include "datadir/member_database.h"

#include <algorithm>

#include "base/log.h"
#include "datadir/data_dir.h"
#include "datadir/received_database.h"
#include "datadir/repair/set_aside.h"
#include "datadir/snapshot_file.h"
#include "io/overlay_disk.h"
#include "mvcc/index/store_image.h"
#include "mvcc/revision.h"
#include "storage/backend.h"
#include "storage/bolt/database_engine.h"
#include "storage/bolt/reader.h"
#include "storage/bolt/seal.h"
#include "storage/damage.h"
#include "storage/leveldb/leveldb_records.h"
#include "storage/row_pairs.h"
#include "storage/wal/wal.h"

namespace datadir {
namespace {

using base::Code;
using base::Result;
using base::Status;

constexpr uint64_t kComparedRowBytesMax = 2u << 20;  // every start reads them
constexpr uint64_t kStartBytes = 4u << 20;           // for the small files that a start writes
constexpr uint64_t kSmallExportBytes = 4u << 20;     // with its garbage; its room makes no difference to the member
constexpr uint64_t kReturnMarginBytes = 8u << 20;    // so that a file which has given way does not come and go

// Whether `store` has the revisions of `file`, except for those that it has compacted, and no others before them. Clusters that
// were founded with the same flags have the same ids, so only this tells them apart.
Result<bool> has_earlier_rows(const storage::Engine& file, const storage::Engine& store, bool is_sample) {
  int64_t newest_erased = 0;
  uint64_t bytes = 0;
  bool has_ended = false, agrees = true;
  const auto compare = [&](const storage::RowPair& row) {
    const mvcc::ParsedRowKey key = mvcc::parse_row_key(row.key).value_or(mvcc::ParsedRowKey());
    if (row.first) {
      if (!row.second) newest_erased = key.revision.main;
      agrees = !has_ended && (!row.second || *row.first == *row.second);
    } else {
      has_ended = has_ended || !key.tombstone;  // Releases differ in the tombstones that a compaction keeps.
    }
    bytes += row.key.size() + row.first.value_or(row.second.value_or("")).size();
    return agrees && (!is_sample || bytes < kComparedRowBytesMax);
  };
  Status read = storage::for_each_row_pair(file, store, storage::Bucket::kKey, compare);
  mvcc::StoreImage image;
  if (read.ok()) read = mvcc::read_compactions(storage::View({}, store, store.snapshot()), &image);
  if (!read.ok()) return read;
  return agrees && newest_erased <= std::max<int64_t>(image.compact_revision(), 0);
}

// Whether the file has the last revision of the store, or has compacted it. Histories differ at their ends.
Result<bool> has_last_row_of(const storage::Engine& store, const storage::Engine& file) {
  const std::unique_ptr<storage::EngineIterator> last = store.iterate();
  last->seek_to_last_before(storage::bucket_end(storage::Bucket::kKey));
  const std::optional<mvcc::ParsedRowKey> key = last->valid() ? mvcc::parse_row_key(last->key()) : std::nullopt;
  if (!key) return last->status().ok() ? Result<bool>(true) : last->status();
  std::string copy;
  const Result<bool> found = file.get(last->key(), &copy);
  if (!found.ok() || *found) return found.ok() ? Result<bool>(copy == last->value()) : found;
  mvcc::StoreImage image;
  const Status read = mvcc::read_compactions(storage::View({}, file, file.snapshot()), &image);
  return read.ok() ? Result<bool>(key->revision.main <= image.compact_revision()) : read;
}

}  // namespace

ExportMode export_mode(const cluster::Config& config) {
  if (config.db_file_interval.count() > 0) return ExportMode::kAtInterval;
  return config.set_explicitly.contains("db-file-interval") ? ExportMode::kOff : ExportMode::kAutomatic;
}

Result<bool> is_earlier_state(io::Disk& disk, const std::string& path, const storage::Engine& store) {
  const auto file = storage::bolt::DatabaseEngine::open_unchecked(disk, path);
  const Result<StoreHead> earlier = file.ok() ? read_store_head(**file) : file.status();
  const Result<StoreHead> later = earlier.ok() ? read_store_head(store) : earlier.status();
  if (!later.ok()) return later.status();
  if (!earlier->holds_data()) return true;  // A failed start of Go etcd leaves such a file.
  const auto is_known = [&later](base::NodeId id) { return later->members.contains(id) || later->removed.contains(id); };
  const bool has_other_members = !earlier->members.empty() && std::ranges::none_of(earlier->members, is_known);
  if (earlier->index > later->index || has_other_members) return false;
  // A database of Go etcd may share its first rows with the store, and hold the only copy of later ones.
  const Result<bool> is_export = storage::bolt::is_sealed(disk, path);
  return is_export.ok() ? has_earlier_rows(**file, store, *is_export) : is_export;
}

bool is_foreign_export(io::Disk& disk, const cluster::Config& config) {
  const std::string path = config.paths().database();
  io::OverlayDisk unchanged(disk);
  const auto store = storage::LevelDbEngine::open(unchanged, config.paths().store(), store_options(config));
  const auto file = storage::bolt::DatabaseEngine::open_unchecked(disk, path);
  if (!store.ok() || !file.ok()) return false;
  const Result<StoreHead> in_store = read_store_head(**store), in_file = read_store_head(**file);
  if (!in_store.ok() || !in_file.ok() || !in_store->holds_data()) return false;
  const Result<bool> agree =
      in_file->index > in_store->index ? has_last_row_of(**store, **file) : is_earlier_state(disk, path, **store);
  return agree.ok() && !*agree && storage::bolt::check_seal(disk, path).ok();
}

bool gives_way(ExportMode mode, uint64_t bytes) { return mode == ExportMode::kAutomatic && bytes > kSmallExportBytes; }

Status no_room_for_export() { return {Code::kResourceExhausted, "the member needs the disk space for its store and its log"}; }

bool release_export(const cluster::Config& config, io::Disk& disk) {
  const MemberDatabase database(disk, config.member_dir());
  const auto file = storage::bolt::Reader::open(disk, database.path());
  const Result<io::FileInfo> info = disk.stat(database.path());
  if (!info.ok() || !gives_way(export_mode(config), file.ok() ? (*file)->size_bytes() : info->size_bytes)) return false;
  // Without the probe, Go etcd has run here last, and the file is its own.
  if (!disk.stat(config.paths().probe()).ok() || !database.remove().ok()) return false;
  base::log::warn("deleted the database file, because the member needs its disk space", {{"path", database.path()}});
  return true;
}

void make_room_for_start(const cluster::Config& config, io::Disk& disk) {
  const Result<uint64_t> room = disk.free_bytes(config.member_dir());
  // Opening the store turns its recent writes into a table.
  uint64_t needed = kStartBytes;
  const Result<std::vector<std::string>> names = disk.list(config.paths().store());
  for (const std::string& name : names.ok() ? *names : std::vector<std::string>()) {
    const Result<io::FileInfo> file = disk.stat(io::join(config.paths().store(), name));
    if (file.ok() && storage::is_log_name(name)) needed += file->size_bytes;
  }
  if (!room.ok() || *room >= needed) return;
  // Any other file may be the only copy of its data, which settle() finds out later.
  const Result<bool> is_export = storage::bolt::is_sealed(disk, config.paths().database());
  if (is_export.ok() && *is_export) (void)release_export(config, disk);
}

Result<StoreHead> MemberDatabase::head() const {
  const auto engine = storage::bolt::DatabaseEngine::open_unchecked(disk_, path_);
  return engine.ok() ? read_store_head(**engine) : engine.status().with_context("cannot take over " + path_);
}

bool MemberDatabase::is_snapshot_file() const {
  const Result<io::FileInfo> info = disk_.stat(path_);
  return info.ok() && has_digest(info->size_bytes);
}

std::string MemberDatabase::unfinished_path() const { return io::join(io::parent(path_), kUnfinishedDatabase); }

Status MemberDatabase::check_room(ExportMode mode, uint64_t bytes) const {
  const Result<uint64_t> room = disk_.free_bytes(io::parent(path_));
  uint64_t reserve = store_reserve_bytes(bytes);
  // The file may double before it is rewritten.
  if (gives_way(mode, 2 * bytes)) reserve += storage::kWalSegmentBytes + kExportMarginBytes + kReturnMarginBytes;
  if (!room.ok() || *room >= bytes + reserve) return {};
  return no_room_for_export();
}

Status MemberDatabase::settle(const storage::Engine& store, ExportMode mode, bool is_imported) const {
  if (disk_.stat(path_).status().code() == Code::kNotFound) return {};
  const Result<bool> is_own = is_imported ? true : is_earlier_state(disk_, path_, store);
  Status done;
  if (is_own.ok() && *is_own) {
    // The next start would import a snapshot file again.
    if (mode == ExportMode::kOff || is_snapshot_file()) done = remove();
  } else if (is_own.ok() || is_snapshot_file() || storage::is_damage(head().status())) {
    // A rotted export stays until the next one, because its sound values can repair the store. Set aside, it would keep
    // values that a defragmentation has erased.
    Status sealed = storage::bolt::check_seal(disk_, path_);
    if (sealed.code() != Code::kDataLoss) {
      done = set_aside();
    } else {
      base::log::warn("the database file is damaged; a new one replaces it", {{"error", sealed}});
      if (mode != ExportMode::kOff) return sealed;
      done = remove();
    }
  }
  if (!done.ok()) base::log::warn("cannot remove the database file", {{"path", path_}, {"error", done}});
  return {};
}

void MemberDatabase::mark_as_final() const {
  const Status marked = io::write_file_durably(disk_, probe_, "db was complete when this member stopped\n");
  if (!marked.ok()) base::log::warn("cannot record that the database file is complete", {{"error", marked}});
}

Result<bool> MemberDatabase::is_final() const {
  const Result<io::FileInfo> probe = disk_.stat(probe_);
  return probe.ok() ? Result<bool>(probe->size_bytes > 0) : probe.status();
}

void MemberDatabase::withdraw() const {
  const Status removed = remove();
  if (!removed.ok()) base::log::warn("cannot remove the database file of a diverged store", {{"error", removed}});
}

Status MemberDatabase::set_aside() const {
  const Result<std::string> aside = datadir::set_aside(disk_, path_);
  if (!aside.ok()) return aside.status().code() == Code::kNotFound ? Status() : aside.status();
  base::log::warn("set aside a database that may be of another history", {{"path", *aside}, base::log::shown()});
  return {};
}

Status MemberDatabase::remove() const {
  const Status removed = disk_.unlink(path_);
  if (removed.code() == Code::kNotFound) return {};
  return removed.ok() ? disk_.sync_dir(io::parent(path_)) : removed;
}

}  // namespace datadir
