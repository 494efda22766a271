#include "datadir/database_follower.h"

#include <algorithm>
#include <utility>

#include "base/bytes.h"
#include "datadir/database_file.h"
#include "mvcc/index/store_image.h"
#include "mvcc/revision.h"
#include "storage/backend.h"
#include "storage/bolt/buckets.h"
#include "storage/bolt/database_engine.h"
#include "storage/bolt/seal.h"
#include "storage/keyspace.h"
#include "storage/memory_engine.h"
#include "storage/row_pairs.h"

namespace datadir {
namespace {

using base::Code;
using base::Result;
using base::Status;
using storage::Bucket;

constexpr size_t kHeldRowBytes = 96;  // of its entry in the map
constexpr uint64_t kProgressBytes = 1u << 20;

Bucket bucket_of_row(std::string_view key) { return static_cast<Bucket>(key.front()); }

bool is_meta_row(std::string_view key, std::string_view name) {
  return bucket_of_row(key) == Bucket::kMeta && key.substr(1) == name;
}

Result<std::optional<std::string>> read_meta_row(const storage::Engine& rows, std::string_view name) {
  std::string value;
  const Result<bool> found = rows.get(storage::row_key(Bucket::kMeta, name), &value);
  if (!found.ok()) return found.status();
  return *found ? std::optional(std::move(value)) : std::nullopt;
}

Result<int64_t> compact_revision_of(const storage::Engine& rows) {
  mvcc::StoreImage image;
  const Status read = mvcc::read_compactions(storage::View({}, rows, rows.snapshot()), &image);
  return read.ok() ? Result<int64_t>(image.compact_revision()) : read;
}

}  // namespace

DatabaseFollower::DatabaseFollower(io::Disk& disk, std::string path, const storage::Engine& store)
    : disk_(disk), path_(std::move(path)), store_(store), last_revision_(storage::row_key(Bucket::kKey, "")) {}

Result<std::unique_ptr<DatabaseFollower>> DatabaseFollower::create(io::Disk& disk, const std::string& path,
                                                                   const storage::Engine& store) {
  Result<std::optional<std::string>> finished = read_meta_row(store, mvcc::kFinishedCompactRow);
  Result<std::unique_ptr<io::File>> file = finished.ok() ? disk.open(path, io::OpenMode::kTruncate) : finished.status();
  if (!file.ok()) return file.status();
  std::unique_ptr<DatabaseFollower> follower(new DatabaseFollower(disk, path, store));
  follower->appender_ = storage::bolt::Appender::create(std::move(*file), storage::bolt::bucket_names());
  follower->finished_compaction_ = std::move(*finished);
  follower->open_view();
  return follower;
}

Result<std::unique_ptr<DatabaseFollower>> DatabaseFollower::open(io::Disk& disk, const std::string& path,
                                                                 const storage::Engine& store) {
  Result<std::unique_ptr<io::File>> file = disk.open(path, io::OpenMode::kReadWrite);
  const Result<storage::bolt::Meta> meta = file.ok() ? storage::bolt::read_meta(**file) : file.status();
  const Result<storage::bolt::Meta> summed = meta.ok() ? storage::bolt::meta_with_checksum(disk, path) : meta;
  auto appender = summed.ok() ? storage::bolt::Appender::open(std::move(*file), *summed) : summed.status();
  const auto rows = appender.ok() ? storage::bolt::DatabaseEngine::open_unchecked(disk, path) : appender.status();
  Result<std::optional<std::string>> finished = rows.ok() ? read_meta_row(**rows, mvcc::kFinishedCompactRow) : rows.status();
  if (!finished.ok()) return finished.status();
  std::unique_ptr<DatabaseFollower> follower(new DatabaseFollower(disk, path, store));
  follower->meta_ = *meta;
  follower->appender_ = std::move(*appender);
  follower->finished_compaction_ = std::move(*finished);
  follower->last_revision_ += follower->appender_->last_row(storage::bucket_name(Bucket::kKey)).first;
  if (!follower->appender_->status().ok()) return follower->appender_->status();
  return follower;
}

// --- catching up ---

Status DatabaseFollower::check_can_catch_up() const {
  const auto file = storage::bolt::DatabaseEngine::open_unchecked(disk_, path_);
  const Result<int64_t> in_file = file.ok() ? compact_revision_of(**file) : file.status();
  const Result<int64_t> in_store = in_file.ok() ? compact_revision_of(store_) : in_file;
  if (!in_store.ok()) return in_store.status();
  const int64_t last = mvcc::parse_row_key(last_revision_).value_or(mvcc::ParsedRowKey()).revision.main;
  if (*in_store > std::max(*in_file, last)) return {Code::kOutOfRange, "revisions that it lacks have been compacted"};
  // Histories that have a common beginning differ at their ends. A row that is damaged or compacted in the store shows nothing.
  std::string value;
  const Result<bool> found = store_.get(last_revision_, &value);
  if (found.ok() && *found && value != appender_->last_row(storage::bucket_name(Bucket::kKey)).second) {
    return {Code::kOutOfRange, "its last revision differs from the store's"};
  }
  return {};
}

void DatabaseFollower::open_view() {
  view_ = store_.snapshot();
  revisions_ = store_.iterate(view_.get());
  revisions_->seek(last_revision_ + '\0');
}

Result<bool> DatabaseFollower::copy_revisions(uint64_t bytes_max) {
  for (uint64_t bytes = 0;;) {
    const bool is_present_view = revisions_ == nullptr;
    if (is_present_view) open_view();
    for (; revisions_->valid() && bucket_of_row(revisions_->key()) == Bucket::kKey; revisions_->next()) {
      if (!appender_->status().ok()) return appender_->status();
      if (bytes >= bytes_max) return false;
      last_revision_ = revisions_->key();
      set(last_revision_, revisions_->value());
      bytes += last_revision_.size() + revisions_->value().size();
    }
    if (Status read = revisions_->status(); !read.ok()) return read;
    revisions_.reset();
    view_.reset();
    if (is_present_view) return true;
  }
}

Status DatabaseFollower::copy_other_rows() {
  std::unique_ptr<storage::Engine> old = std::make_unique<storage::MemoryEngine>();
  if (meta_) {
    auto file = storage::bolt::DatabaseEngine::open_unchecked(disk_, path_);
    if (!file.ok()) return file.status();
    old = std::move(*file);
  }
  other_bytes_ = 0;
  const auto copy = [this](const storage::RowPair& row) {
    std::optional<std::string_view> value = row.key == storage::kLastRequestKey ? std::nullopt : row.second;
    if (is_meta_row(row.key, mvcc::kFinishedCompactRow)) value = finished_compaction_;
    if (value != row.first) set(row.key, value);
    if (value && bucket_of_row(row.key) != Bucket::kLease) {
      other_bytes_ += storage::bolt::kElementBytes + row.key.size() + value->size();
    }
    return true;
  };
  for (const Bucket bucket : storage::kBuckets) {
    if (bucket == Bucket::kKey) continue;
    if (Status read = storage::for_each_row_pair(*old, store_, bucket, copy); !read.ok()) return read;
  }
  return appender_->status();
}

Status DatabaseFollower::catch_up() {
  Status done = copy_revisions(UINT64_MAX).status();
  if (done.ok()) done = copy_other_rows();
  return done.ok() ? publish() : done;
}

// --- following ---

Result<std::unique_ptr<io::File>> DatabaseFollower::open_unchanged() const {
  Result<std::unique_ptr<io::File>> file = disk_.open(path_, io::OpenMode::kReadWrite);
  const Result<storage::bolt::Meta> meta = file.ok() ? storage::bolt::read_meta(**file) : file.status();
  if (meta.ok() && *meta == meta_) return file;
  if (!meta.ok() && meta.status().code() != Code::kDataLoss) return meta.status();
  return Status(Code::kAborted, "another program has changed " + path_);
}

Status DatabaseFollower::begin() {
  if (appender_ != nullptr) return {};
  Result<std::unique_ptr<io::File>> file = open_unchanged();
  auto appender = file.ok() ? storage::bolt::Appender::open(std::move(*file), *meta_) : file.status();
  if (appender.ok()) appender_ = std::move(*appender);
  return appender.status();
}

void DatabaseFollower::set(std::string_view key, std::optional<std::string_view> value) {
  appender_->set(storage::bucket_name(bucket_of_row(key)), key.substr(1), value);
}

Status DatabaseFollower::add(const storage::Changes& changes) {
  Status done = begin();
  if (!done.ok()) return done;
  changes.for_each([&](std::string_view key, std::string_view value, bool is_erase) {
    if (bucket_of_row(key) != Bucket::kKey) {
      if (key == storage::kLastRequestKey || is_meta_row(key, mvcc::kFinishedCompactRow)) return;
      held_.insert_or_assign(std::string(key), is_erase ? std::nullopt : std::optional<std::string>(value));
      held_bytes_ += kHeldRowBytes + key.size() + value.size();
    } else if (is_erase == (key > last_revision_)) {
      done = Status(Code::kInternal, "revision " + base::hex_bytes(key.substr(1)) + " has changed out of order");
    } else if (!is_erase) {
      last_revision_ = key;
      set(key, value);
    }
  });
  return done.ok() ? appender_->status() : done;
}

Status DatabaseFollower::publish() {
  if (Status same = meta_ ? open_unchanged().status() : Status(); !same.ok() || appender_ == nullptr) return same;
  for (const auto& [key, value] : std::exchange(held_, {})) set(key, value);
  held_bytes_ = 0;
  const Result<storage::bolt::Meta> meta = std::exchange(appender_, nullptr)->commit();
  if (meta.ok()) meta_ = *meta;
  return meta.status();
}

Status DatabaseFollower::rename(const std::string& path) {
  return put_in_place(disk_, {.path = path, .unfinished = std::exchange(path_, path)});
}

Status write_database_of(io::Disk& disk, const MemberDatabase& database, const storage::Engine& store,
                         const Progress& progress) {
  const Result<std::unique_ptr<DatabaseFollower>> file = DatabaseFollower::create(disk, database.unfinished_path(), store);
  Result<bool> has_all = file.ok() ? Result<bool>(false) : file.status();
  for (const uint64_t total = store.size_bytes(); has_all.ok() && !*has_all;) {
    if (progress) progress(std::min((*file)->size_bytes(), total), total);
    has_all = (*file)->copy_revisions(kProgressBytes);
  }
  Status done = has_all.ok() ? (*file)->catch_up() : has_all.status();
  if (done.ok()) done = (*file)->rename(database.path());
  if (!done.ok()) (void)disk.unlink(database.unfinished_path());
  return done;
}

}  // namespace datadir
