#include "offline/stopped_member.h"

#include <algorithm>
#include <vector>

#include "base/brief_log.h"
#include "base/bytes.h"
#include "base/log.h"
#include "base/text/size_text.h"
#include "base/verify.h"
#include "cluster/paths.h"
#include "datadir/database_follower.h"
#include "datadir/index/saved_index.h"
#include "datadir/locked_file.h"
#include "datadir/markers.h"
#include "datadir/member_log.h"
#include "datadir/received_database.h"
#include "datadir/repair/old_data.h"
#include "datadir/upgrade.h"
#include "io/overlay_disk.h"
#include "io/real_disk.h"
#include "mvcc/compaction_task.h"
#include "mvcc/hash_task.h"
#include "mvcc/index/store_image.h"
#include "mvcc/store.h"
#include "offline/downgrade_snapshot.h"
#include "storage/backend.h"
#include "storage/bolt/appender.h"
#include "storage/bolt/buckets.h"
#include "storage/bolt/database_engine.h"
#include "storage/bolt/reader.h"
#include "storage/bolt/seal.h"
#include "storage/keyspace.h"
#include "storage/leveldb/leveldb_log.h"
#include "storage/salvage/overlay_engine.h"
#include "storage/slices.h"
#include "storage/wal/wal.h"
#include "wire/etcd_errors.h"

namespace offline {
namespace {

using base::Code;
using base::Result;
using base::Status;
using storage::Bucket;
using storage::bolt::Rows;

constexpr uint64_t kSliceBytes = 64u << 20;
constexpr uint64_t kMetasBytesMax = 128u << 10;  // two pages of the largest size that a system has
constexpr std::string_view kStorageVersion = "storageVersion";

// A database of Go etcd gets no seal, which would make it ours.
Result<std::unique_ptr<storage::bolt::Appender>> continue_database(io::Disk& disk, const std::string& path, bool seals) {
  Result<std::unique_ptr<io::File>> file = disk.open(path, io::OpenMode::kReadWrite);
  if (!file.ok()) return file.status();
  const Result<storage::bolt::Meta> meta =
      seals ? storage::bolt::meta_with_checksum(disk, path) : storage::bolt::read_meta(**file);
  return meta.ok() ? storage::bolt::Appender::open(std::move(*file), *meta) : meta.status();
}

Status unfinished_installation() {
  return Status(Code::kFailedPrecondition,
                "the member was killed while it installed a snapshot: its store mixes old and new rows until it has been "
                "started again");
}

Result<mvcc::KeyHash> hash_of_rows(storage::Engine& rows, int64_t revision) {
  storage::Backend backend(rows);
  mvcc::Store store(backend);
  if (Status recovered = store.recover(); !recovered.ok()) return recovered;
  mvcc::HashTask task(store, revision);
  do {
    if (task.wants_read()) task.read();
  } while (!task.step());
  if (task.status().ok()) return task.result();
  // etcdutl prints the store's error without the "etcdserver: " prefix of the API.
  return Status(task.status().code(), std::string(wire::without_server_prefix(task.status().text())));
}

// A stop interrupts a compaction, and a store that was restored from member/snap/db has not begun its last one.
Status finish_compaction(storage::Engine& rows) {
  storage::Backend backend(rows);
  const auto scheduled = storage::read_row(backend, Bucket::kMeta, mvcc::kScheduledCompactRow);
  const auto finished = scheduled.ok() ? storage::read_row(backend, Bucket::kMeta, mvcc::kFinishedCompactRow) : scheduled;
  if (!finished.ok() || *finished == *scheduled) return finished.status();
  mvcc::Store store(backend);
  if (Status recovered = store.recover(); !recovered.ok()) return recovered;
  const std::unique_ptr<mvcc::CompactionTask> task = store.next_compaction();
  if (task == nullptr) return {};
  do {
    if (task->wants_read()) task->read();
  } while (!task->step() && task->status().ok());
  return task->status().ok() ? backend.commit_now() : task->status();
}

}  // namespace

Result<std::unique_ptr<StoppedMember>> StoppedMember::open(io::Disk& disk, const std::string& data_dir,
                                                           const std::function<bool()>& wait, const std::string& wal_dir) {
  std::unique_ptr<StoppedMember> member(new StoppedMember(disk, data_dir, wal_dir));
  if (Status opened = member->open_store(io::OpenMode::kReadWrite, wait); !opened.ok()) return opened;
  return member;
}

Result<std::unique_ptr<StoppedMember>> StoppedMember::open_read_only(io::Disk& disk, const std::string& data_dir,
                                                                     const std::function<bool()>& wait,
                                                                     const std::string& wal_dir) {
  std::unique_ptr<StoppedMember> member(new StoppedMember(disk, data_dir, wal_dir));
  Result<std::unique_ptr<io::File>> lock = datadir::lock_store_for_reading(disk, cluster::Paths::in(data_dir).store(), wait);
  if (!lock.ok()) return lock.status();
  member->store_lock_ = std::move(*lock);
  member->overlay_disk_ = std::make_unique<io::OverlayDisk>(disk);
  if (Status opened = member->open_store(io::OpenMode::kRead, wait); !opened.ok()) return opened;
  return member;
}

Status StoppedMember::open_store(io::OpenMode mode, const std::function<bool()>& wait) {
  if (Status known = storage::check_store_format(disk_, cluster::Paths::in(data_dir_).store()); !known.ok()) return known;
  io::Disk& disk = overlay_disk_ != nullptr ? *overlay_disk_ : disk_;
  const cluster::Config config = datadir::config_of_directory(data_dir_, wal_dir_);
  if (Status upgraded = datadir::upgrade_directory(disk, config, wait); !upgraded.ok()) return upgraded;
  for (;;) {
    Result<datadir::FoundStore> found = datadir::find_store(disk, config, wait);
    // Without a store, the command that reads the database reports its damage.
    if (found.status().code() == Code::kDataLoss && !disk_.stat(cluster::Paths::in(data_dir_).store()).ok())
      found = datadir::FoundStore();
    if (!found.ok()) return found.status();
    found->lock.reset();
    Status opened = try_open(*found, mode);
    if (opened.code() != Code::kFailedPrecondition) return opened;
    if (!wait()) return datadir::lock_timed_out();
  }
}

Status StoppedMember::try_open(const datadir::FoundStore& found, io::OpenMode mode) {
  if (found.kind != datadir::FoundStore::Kind::kOurs) return lock_database(mode);
  auto engine = storage::LevelDbEngine::open(overlay_disk_ != nullptr ? *overlay_disk_ : disk_, found.path);
  if (engine.ok()) engine_ = std::move(*engine);
  return engine.status();
}

Status StoppedMember::lock_database(io::OpenMode mode) {
  if (Result<io::FileInfo> info = disk_.stat(database_path()); !info.ok()) return info.status();
  Result<std::unique_ptr<io::File>> database = datadir::open_locked(disk_, database_path(), mode, nullptr);
  if (!database.ok()) return database.status();
  const std::string wal = cluster::Paths::in(data_dir_).default_wal();
  Result<std::vector<std::string>> names = disk_.list(wal);
  if (!names.ok() && names.status().code() != Code::kNotFound) return names.status();  // it may be in --wal-dir
  if (names.ok()) std::erase_if(*names, [](const std::string& name) { return !name.ends_with(".wal"); });
  if (names.ok() && !names->empty()) {
    Result<std::unique_ptr<io::File>> newest = datadir::open_locked(disk_, io::join(wal, names->back()), mode, nullptr);
    if (!newest.ok()) return newest.status();
    log_lock_ = std::move(*newest);
  }
  database_lock_ = std::move(*database);
  return {};
}

Result<std::shared_ptr<storage::Engine>> StoppedMember::rows() const {
  if (overlay_ != nullptr) return overlay_;
  if (engine_ != nullptr) return std::shared_ptr<storage::Engine>(engine_);
  Result<std::unique_ptr<storage::bolt::DatabaseEngine>> database = storage::bolt::DatabaseEngine::open(disk_, database_path());
  if (!database.ok()) return database.status();
  return std::shared_ptr<storage::Engine>(std::move(*database));
}

Result<std::unique_ptr<storage::Engine>> StoppedMember::add_overlay() {
  VERIFY(overlay_disk_ != nullptr && overlay_ == nullptr);
  Result<std::shared_ptr<storage::Engine>> below = rows();
  if (!below.ok()) return below.status();
  below_overlay_ = std::move(*below);
  const auto changes = std::make_shared<storage::MemoryEngine>();
  overlay_ = std::make_shared<storage::OverlayEngine>(*below_overlay_, changes);
  return std::unique_ptr<storage::Engine>(std::make_unique<storage::OverlayEngine>(*below_overlay_, changes));
}

Result<mvcc::KeyHash> StoppedMember::hash(int64_t revision) const {
  const Result<std::shared_ptr<storage::Engine>> all = rows();
  return all.ok() ? hash_of_rows(**all, revision) : all.status();
}

Result<std::optional<std::string>> StoppedMember::meta(std::string_view key) const {
  const Result<std::shared_ptr<storage::Engine>> all = rows();
  if (!all.ok()) return all.status();
  std::string value;
  const Result<bool> found = (*all)->get(storage::row_key(Bucket::kMeta, key), &value);
  if (!found.ok()) return found.status();
  return *found ? std::optional<std::string>(std::move(value)) : std::nullopt;
}

Result<int64_t> StoppedMember::revision() const {
  const Result<std::shared_ptr<storage::Engine>> all = rows();
  if (!all.ok()) return all.status();
  const std::unique_ptr<storage::EngineIterator> row = (*all)->iterate_outlines();
  row->seek_to_last_before(storage::bucket_end(Bucket::kKey));
  if (Status read = row->status(); !read.ok()) return read;
  const Result<std::optional<std::string>> compacted = meta("scheduledCompactRev");
  if (!compacted.ok()) return compacted.status();
  const auto main_of = [](std::string_view bytes) {
    return bytes.size() < sizeof(uint64_t) ? 0 : static_cast<int64_t>(base::load_be64(bytes.data()));
  };
  const bool has_write = row->valid() && row->key().starts_with(static_cast<char>(Bucket::kKey));
  return std::max(has_write ? main_of(row->key().substr(1)) : 0, main_of(compacted->value_or("")));
}

Status StoppedMember::set_storage_version(const std::string& version) {
  if (engine_ != nullptr) {
    storage::WriteBatch batch;
    const std::string row = storage::row_key(Bucket::kMeta, kStorageVersion);
    if (version.empty()) {
      batch.erase(row);
    } else {
      batch.put(row, version);
    }
    return engine_->write(batch, /*sync=*/true);
  }
  const Result<bool> is_export = storage::bolt::is_sealed(disk_, database_path());
  if (!is_export.ok()) return is_export.status();
  const auto appender = continue_database(disk_, database_path(), *is_export);
  if (!appender.ok()) return appender.status();
  (*appender)->set(storage::bucket_name(Bucket::kMeta), kStorageVersion,
                   version.empty() ? std::nullopt : std::optional<std::string_view>(version));
  return (*appender)->commit().status();
}

Status StoppedMember::defragment(const datadir::Progress& progress) {
  const std::string path = engine_ != nullptr ? cluster::Paths::in(data_dir_).store() : database_path();
  const uint64_t before = store_bytes();
  base::log::info("defragmenting", {{"path", path}, {"current-db-size-bytes", before}});
  Status done = engine_ != nullptr ? rewrite_store(progress) : rewrite_database(progress);
  if (done.ok() && engine_ != nullptr) done = erase_copies();
  if (!done.ok()) return done;
  const uint64_t after = store_bytes();
  base::log::info("finished defragmenting directory",
                  {{"path", path},
                   {"current-db-size-bytes-diff", static_cast<int64_t>(after) - static_cast<int64_t>(before)},
                   {"current-db-size-bytes", after}});
  base::log::notice("defragmented " + path + " from " + base::size_text(before) + " to " + base::size_text(after));
  return done;
}

uint64_t StoppedMember::store_bytes() const {
  if (engine_ != nullptr) return engine_->size_bytes();
  const Result<io::FileInfo> info = disk_.stat(database_path());
  return info.ok() ? info->size_bytes : 0;
}

Status StoppedMember::rewrite_store(const datadir::Progress& progress) {
  if (Status finished = check_installation().ok() ? finish_compaction(*engine_) : Status(); !finished.ok()) return finished;
  const uint64_t total = engine_->size_bytes();
  engine_->mark_value_garbage();
  Status done = engine_->compact("", "");
  storage::Slices slices(*engine_, kSliceBytes);
  for (uint64_t seen = 0; done.ok(); seen += kSliceBytes) {
    if (progress) progress(std::min(seen, total), total);
    const std::optional<storage::Slices::Range> range = slices.next();
    if (!range.has_value()) break;
    done = engine_->compact(range->begin, range->limit);
  }
  (void)engine_->check_value_files();  // Marks damaged files, so that collect_value_garbage() rewrites them even if they are
                                       // mostly live.
  Status unreadable;                   // The collection passes over such a file.
  engine_->set_damage_handler([&unreadable](const Status& damage, storage::Evidence) { unreadable = damage; });
  for (bool more = true; done.ok() && more;) {
    const Result<bool> collected = engine_->collect_value_garbage(storage::Engine::GcLevel::kFull);
    done = collected.status();
    more = collected.ok() && *collected;
  }
  engine_->set_damage_handler(nullptr);
  if (done.ok()) done = engine_->remove_old_files();
  if (done.ok() && engine_->lacks_room_for_values())
    done = Status(Code::kResourceExhausted, "no space left on device for the live part of a value file");
  return done.ok() ? unreadable : done;
}

// The files beside the store that may hold compacted keys and values. REQUIRES: all of the store could be read.
Status StoppedMember::erase_copies() {
  const cluster::Config config = datadir::config_of_directory(data_dir_, wal_dir_);
  // A write without the seal ends the chain of the saved index. The next start reads the keys from the store.
  Status done = engine_->write(storage::WriteBatch(), /*sync=*/true);
  const Result<std::vector<std::string>> names = disk_.list(config.member_dir());
  if (!names.ok()) return names.status();
  for (const std::string& name : *names) {
    if (done.ok() && name.starts_with(datadir::kIndexFilePrefix)) done = disk_.unlink(io::join(config.member_dir(), name));
  }
  if (done.ok()) done = disk_.sync_dir(config.member_dir());
  // No peer can be asked, so what the member last knew of them decides.
  const datadir::Marks marks = datadir::Markers(disk_, config.member_dir()).read();
  const bool is_trusted =
      marks.error.ok() && !marks.store.is_copy && !marks.store.dispute && !marks.store.divergence && entries_not_applied().ok();
  if (done.ok() && disk_.stat(database_path()).ok()) {
    // A file that has followed the store holds nothing else, whatever is in doubt about the store.
    const Result<bool> is_replaceable = is_trusted ? true : datadir::is_earlier_state(disk_, database_path(), *engine_);
    if (is_replaceable.ok() && *is_replaceable) {
      const bool may_be_served = marks.error.ok() && !marks.store.divergence;
      (void)member_database().settle(*engine_, may_be_served ? datadir::ExportMode::kAutomatic : datadir::ExportMode::kOff);
      if (may_be_served) done = write_new_database(nullptr);
    } else {
      base::log::warn("keeping old data, which may hold deleted values", {{"path", database_path()}, base::log::shown()});
    }
  }
  if (done.ok() && is_trusted) done = datadir::remove_copies(disk_, datadir::find_own_copies(config, disk_));
  for (const datadir::OldData& kept : datadir::find_old_data(config, disk_)) {
    const std::string size = base::size_text(kept.bytes);
    base::log::warn("keeping old data, which may hold deleted values",
                    {{"path", kept.path}, {"size", size}, base::log::shown()});
  }
  return done;
}

Status StoppedMember::save_snapshot(const std::string& path, const datadir::Progress& progress) {
  const datadir::DatabaseFile file{path, path + ".part"};
  return engine_ != nullptr || overlay_ != nullptr ? save(file, progress) : copy_database(file, progress);
}

Status StoppedMember::leave_database(const datadir::Progress& progress, bool is_settled) {
  const std::string snap_dir = io::parent(database_path());
  if (engine_ != nullptr) {
    // Go etcd does not know the mark, and would serve the data.
    const datadir::Marks marks = datadir::Markers(disk_, cluster::Paths::in(data_dir_).member).read();
    if (!marks.error.ok()) return marks.error;
    if (const std::optional<std::string>& mark = marks.store.divergence) {
      (void)member_database().settle(*engine_, datadir::ExportMode::kOff);
      return Status(Code::kFailedPrecondition, "the store must not be served (" + *mark +
                                                   "): start this member and let it repair itself, or replace the member");
    }
    if (Status whole = check_installation(); !whole.ok()) return whole;
    if (!is_settled) (void)member_database().settle(*engine_, datadir::ExportMode::kAutomatic);
    // Go etcd does not check the seal. A stop has no time for that.
    const bool is_sound = is_settled || storage::bolt::check_seal(disk_, database_path()).ok();
    const auto continue_file = [this] {
      const auto file = datadir::DatabaseFollower::open(disk_, database_path(), *engine_);
      const Status fits = file.ok() ? (*file)->check_can_catch_up() : file.status();
      return fits.ok() && (*file)->catch_up().ok();
    };
    if (Status saved = is_sound && continue_file() ? Status() : write_new_database(progress); !saved.ok()) return saved;
    if (Status taken = snapshot_after_downgrade(disk_, *engine_, wal_dir_, snap_dir); !taken.ok()) return taken;
    member_database().mark_as_final();
    base::log::info("left the store as a database for Go etcd", {{"path", database_path()}});
  }
  return {};
}

Status StoppedMember::check_installation() const {
  const Result<std::optional<std::string>> installing = meta(datadir::kInstallingRow);
  return installing.ok() && installing->has_value() ? unfinished_installation() : installing.status();
}

Status StoppedMember::write_new_database(const datadir::Progress& progress) {
  if (Status whole = check_installation(); !whole.ok()) return whole;
  return datadir::write_database_of(disk_, member_database(), *engine_, progress);
}

Status StoppedMember::save(const datadir::DatabaseFile& file, const datadir::Progress& progress) {
  if (Status whole = check_installation(); !whole.ok()) return whole;
  const Result<std::shared_ptr<storage::Engine>> all = rows();
  if (!all.ok()) return all.status();
  const storage::View view({}, **all, (*all)->snapshot());
  storage::bolt::Writer writer(view);
  return datadir::write_database(disk_, writer, file, store_bytes(), progress);
}

Result<std::vector<storage::WalEntry>> StoppedMember::entries_not_applied() const {
  const cluster::Config config = datadir::config_of_directory(data_dir_, wal_dir_);
  Result<datadir::StoreHead> head = is_database() ? member_database().head() : datadir::read_store_head(*engine_);
  if (!head.ok()) return head.status();
  if (head->is_installing) return unfinished_installation();
  const Result<bool> has_log = storage::Wal::exists(disk_, config.effective_wal_dir());
  if (!has_log.ok()) return has_log.status();
  if (!*has_log) return Status(Code::kNotFound, "there is no log in " + config.effective_wal_dir());
  datadir::FoundStore store;
  store.kind = is_database() ? datadir::FoundStore::Kind::kDatabase : datadir::FoundStore::Kind::kOurs;
  store.path = is_database() ? database_path() : cluster::Paths::in(data_dir_).store();
  store.head = std::move(*head);
  std::vector<storage::WalEntry> entries;
  io::OverlayDisk overlay(disk_);
  const Status read = datadir::visit_log(config, overlay, [&](const storage::WalContents& log) {
    if (Status fits = datadir::check_log_of_store(overlay, config, store, log.start, log); !fits.ok()) return fits;
    if (store.head.index < log.start.index) return unfinished_installation();
    entries.assign(log.entries.begin() + static_cast<ptrdiff_t>(store.head.index - log.start.index), log.entries.end());
    return Status();
  });
  if (read.ok()) return entries;
  return read.code() == Code::kNotFound ? Status(Code::kDataLoss, std::string(read.text())) : read;
}

// A Go server that waits for the lock has the old file open. It would continue with an unlinked file and lose its writes.
// Zeroing the old file's meta pages makes it fail, and its next start opens the new file.
Status StoppedMember::rewrite_database(const datadir::Progress& progress) {
  const datadir::DatabaseFile file{database_path(), member_database().unfinished_path(),
                                   datadir::DatabaseFile::Checksum::kNone};
  const Result<bool> is_export = storage::bolt::is_sealed(disk_, file.path);
  Status done = is_export.ok() ? copy_database(file, progress) : is_export.status();
  if (done.ok() && *is_export) {
    const auto appender = continue_database(disk_, file.path, /*seals=*/true);
    done = appender.ok() ? (*appender)->commit().status() : appender.status();
  }
  if (!done.ok() || io::count_names(*database_lock_) > 0) return done;
  const Result<uint64_t> size = database_lock_->size();
  return size.ok() ? database_lock_->write_at(0, std::string(std::min(*size, kMetasBytesMax), '\0')) : size.status();
}

Status StoppedMember::copy_database(const datadir::DatabaseFile& file,
                                    const datadir::Progress& progress) {
  Result<std::unique_ptr<storage::bolt::Reader>> reader = storage::bolt::Reader::open(disk_, database_path());
  if (!reader.ok()) return reader.status();
  storage::bolt::Writer writer((*reader)->buckets(), [&]() -> std::unique_ptr<Rows> {
    Result<std::unique_ptr<storage::bolt::Reader>> rows = storage::bolt::open_verifying(disk_, database_path());
    if (!rows.ok()) return std::make_unique<storage::bolt::NoRows>(rows.status());
    return std::move(*rows);
  });
  return datadir::write_database(disk_, writer, file, store_bytes(), progress);
}

Result<mvcc::KeyHash> hash_of_file(io::Disk& disk, const std::string& path, int64_t revision,
                                   const std::function<bool()>& wait) {
  const Result<io::FileInfo> info = disk.stat(path);
  if (!info.ok()) return info.status();
  const Result<std::unique_ptr<io::File>> lock = datadir::open_locked(disk, path, io::OpenMode::kRead, wait);
  if (!lock.ok()) return lock.status();
  const Result<std::unique_ptr<storage::bolt::DatabaseEngine>> file = storage::bolt::DatabaseEngine::open(disk, path);
  return file.ok() ? hash_of_rows(**file, revision) : file.status();
}

}  // namespace offline
