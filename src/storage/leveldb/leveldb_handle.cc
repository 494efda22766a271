#include "storage/leveldb/leveldb_handle.h"

#include <algorithm>
#include <utility>

#include "base/no_wait.h"
#include "storage/recovery_advice.h"

namespace storage {
namespace {

leveldb::Status closed_error() { return leveldb::Status::IOError("the database is closed because it could not be reopened"); }

// LevelDbEnv verifies the checksums.
leveldb::ReadOptions read_options(bool fill_cache) {
  leveldb::ReadOptions options;
  options.fill_cache = fill_cache;
  return options;
}

}  // namespace

base::Status leveldb_data_loss(const std::string& what) {
  return base::Status(base::Code::kDataLoss,
                      "leveldb: " + what + "; this member's database is damaged: " + std::string(kRecoveryAdvice));
}

base::Status from_leveldb(const leveldb::Status& status) {
  if (status.ok()) return {};
  if (!status.IsCorruption()) return disk_error(status).with_context("leveldb");
  const std::string where = LevelDbEnv::last_read();
  return leveldb_data_loss(status.ToString() + (where.empty() ? "" : " in " + where));
}

// --- the database ---

leveldb::Status LevelDbHandle::open(const leveldb::Options& options) {
  const std::lock_guard hold(mutex_);
  options_ = options;
  return open_locked();
}

leveldb::Status LevelDbHandle::open_locked() {
  leveldb::DB* db = nullptr;
  leveldb::Status opened = leveldb::DB::Open(options_, dir_, &db);
  if (opened.ok()) db_.reset(db);
  return opened;
}

leveldb::Status LevelDbHandle::reopen_if_idle() {
  const std::lock_guard hold(mutex_);
  if (db_.use_count() != 1) return leveldb::Status::OK();
  env_.keep_lock();  // otherwise a waiting tool could take the directory in between
  db_.reset();
  options_.create_if_missing = false;
  return open_locked();
}

std::shared_ptr<leveldb::DB> LevelDbHandle::acquire() const {
  const std::lock_guard hold(mutex_);
  return db_;
}

leveldb::Status LevelDbHandle::get(std::string_view key, std::string* value) const {
  const std::shared_ptr<leveldb::DB> db = acquire();
  return db == nullptr ? closed_error() : db->Get(read_options(/*fill_cache=*/true), to_slice(key), value);
}

std::unique_ptr<leveldb::Iterator> LevelDbHandle::iterate() const {
  struct Held {
    std::shared_ptr<leveldb::DB> db;
    std::shared_ptr<const int> readers;
  };
  auto held = std::make_unique<Held>();
  {
    const std::lock_guard hold(mutex_);
    *held = {db_, readers_};
  }
  if (held->db == nullptr) return std::unique_ptr<leveldb::Iterator>(leveldb::NewErrorIterator(closed_error()));
  std::unique_ptr<leveldb::Iterator> rows(held->db->NewIterator(read_options(/*fill_cache=*/false)));
  rows->RegisterCleanup([](void* reference, void*) { delete static_cast<Held*>(reference); }, held.release(), nullptr);
  return rows;
}

uint64_t LevelDbHandle::range_bytes(std::string_view begin, std::string_view limit) const {
  const leveldb::Range range(to_slice(begin), to_slice(limit));
  uint64_t bytes = 0;
  if (const std::shared_ptr<leveldb::DB> db = acquire()) db->GetApproximateSizes(&range, 1, &bytes);
  return bytes;
}

std::optional<uint64_t> LevelDbHandle::version() const {
  const uint64_t edges = write_edges_.load();
  return edges % 2 == 0 ? std::optional(edges) : std::nullopt;
}

leveldb::Status LevelDbHandle::write(leveldb::WriteBatch& batch, bool sync) {
  const std::shared_ptr<leveldb::DB> db = acquire();
  if (db == nullptr) return closed_error();
  leveldb::WriteOptions options;
  options.sync = sync;
  ++write_edges_;
  leveldb::Status written = db->Write(options, &batch);
  ++write_edges_;
  return written;
}

void LevelDbHandle::compact_range(std::string_view begin, std::string_view end) {
  const leveldb::Slice from = to_slice(begin), to = to_slice(end);
  if (const std::shared_ptr<leveldb::DB> db = acquire()) db->CompactRange(&from, &to);
}

void LevelDbHandle::retire_readers() {
  std::erase_if(old_readers_, [](const std::weak_ptr<const int>& readers) { return readers.expired(); });
  const std::lock_guard hold(mutex_);
  old_readers_.emplace_back(std::exchange(readers_, std::make_shared<const int>()));
}

bool LevelDbHandle::has_old_readers() const {
  return !std::ranges::all_of(old_readers_, [](const std::weak_ptr<const int>& readers) { return readers.expired(); });
}

// --- views ---

struct LevelDbView::Pinned {
  explicit Pinned(std::unique_ptr<leveldb::Iterator> iterator) : rows(std::move(iterator)) {}
  std::mutex mutex;  // guards both fields
  const std::unique_ptr<leveldb::Iterator> rows;
  uint64_t moves = 0;
};

// One of several independent positions in a pinned iterator. It keeps a copy of its row, and seeks back to it if another
// cursor has moved the iterator.
class LevelDbView::Cursor final : public leveldb::Iterator {
 public:
  explicit Cursor(std::shared_ptr<Pinned> pinned) : pinned_(std::move(pinned)) {}

  void SeekToFirst() override {
    move(/*is_relative=*/false, [](leveldb::Iterator& rows) { rows.SeekToFirst(); });
  }
  void SeekToLast() override {
    move(/*is_relative=*/false, [](leveldb::Iterator& rows) { rows.SeekToLast(); });
  }
  void Seek(const leveldb::Slice& target) override {
    move(/*is_relative=*/false, [&target](leveldb::Iterator& rows) { rows.Seek(target); });
  }
  void Next() override {
    move(/*is_relative=*/true, [](leveldb::Iterator& rows) { rows.Next(); });
  }
  void Prev() override {
    move(/*is_relative=*/true, [](leveldb::Iterator& rows) { rows.Prev(); });
  }
  bool Valid() const override { return valid_; }
  leveldb::Slice key() const override { return key_; }
  leveldb::Slice value() const override { return value_; }
  leveldb::Status status() const override { return status_; }

 private:
  template <class Step>
  void move(bool is_relative, const Step& step) {
    // Another thread may hold the mutex while it waits for the disk, and a refused read would spoil the iterator for all.
    if (base::NoWait::active()) {
      valid_ = false;
      status_ = leveldb::Status::IOError(std::string(base::NoWait::refuse().text()));
      return;
    }
    const std::lock_guard hold(pinned_->mutex);
    leveldb::Iterator& rows = *pinned_->rows;
    if (is_relative && pinned_->moves != moves_seen_) rows.Seek(key_);
    if (!is_relative || rows.Valid()) step(rows);
    moves_seen_ = ++pinned_->moves;
    status_ = rows.status();
    valid_ = status_.ok() && rows.Valid();
    if (!valid_) return;
    key_ = to_view(rows.key());
    value_ = to_view(rows.value());
  }

  const std::shared_ptr<Pinned> pinned_;
  uint64_t moves_seen_ = 0;
  bool valid_ = false;
  std::string key_, value_;
  leveldb::Status status_;
};

LevelDbView::LevelDbView(const LevelDbHandle& db)
    : db_(db), version_(db.version()), pinned_(std::make_shared<Pinned>(db.iterate())) {}

// Both readers check is_current() again afterwards, because a write may have started in between.
leveldb::Status LevelDbView::get(std::string_view key, std::string* value) const {
  if (is_current()) {
    leveldb::Status found = db_.get(key, value);
    if (is_current()) return found;
  }
  Cursor row(pinned_);
  row.Seek(to_slice(key));
  if (!row.status().ok()) return row.status();
  if (!row.Valid() || to_view(row.key()) != key) return leveldb::Status::NotFound(leveldb::Slice());
  *value = to_view(row.value());
  return leveldb::Status::OK();
}

std::unique_ptr<leveldb::Iterator> LevelDbView::iterate() const {
  if (is_current()) {
    std::unique_ptr<leveldb::Iterator> own = db_.iterate();
    if (is_current()) return own;
  }
  return std::make_unique<Cursor>(pinned_);
}

}  // namespace storage
