#include "datadir/snapshot_installer.h"

#include <optional>
#include <utility>

#include "base/bytes.h"
#include "base/failpoint/failpoint.h"
#include "base/log.h"
#include "datadir/database_file.h"
#include "datadir/received_database.h"
#include "io/big_files.h"
#include "storage/keyspace.h"
#include "storage/recovery_advice.h"

namespace datadir {
namespace {

using base::Code;
using base::Index;
using base::Result;
using base::Status;
using storage::Bucket;
using storage::bolt::Reader;

constexpr size_t kStepBytes = 8u << 20;  // of rows looked at in one step
constexpr uint64_t kCheckpoints = 16;
// Go etcd scatters its leaves over the file. Releasing them one by one takes longer than the installation, so
// smaller extents are released only if the disk could not hold the database twice.
constexpr uint64_t kReleasedBytesMin = 32u << 10;

std::string marker_key() { return storage::row_key(Bucket::kMeta, kInstallingRow); }
std::string checkpoint_key() { return storage::row_key(Bucket::kMeta, kInstalledUpToRow); }

}  // namespace

SnapshotInstaller::SnapshotInstaller(storage::Engine& engine, io::Disk& disk, std::string path, Index index,
                                     const InstallOptions& options)
    : engine_(engine), disk_(disk), path_(std::move(path)), index_(index), options_(options) {}

std::string SnapshotInstaller::consumed_path() const { return path_ + std::string(kConsumedSuffix); }

Status SnapshotInstaller::open() {
  FAILPOINT(applyBeforeOpenSnapshot);
  const Result<bool> is_consumed = io::exists(disk_, consumed_path());
  if (!is_consumed.ok()) return is_consumed.status();
  Result<std::unique_ptr<Reader>> reader = Reader::open(disk_, *is_consumed ? consumed_path() : path_);
  if (!reader.ok()) return reader.status();
  base::log::info("applySnapshot: opened snapshot backend");
  FAILPOINT(applyAfterOpenSnapshot);
  before_ = engine_.snapshot();
  old_ = engine_.iterate(before_.get());
  old_->seek(storage::row_key(storage::kBuckets[0], ""));
  new_ = std::move(*reader);
  Status done = *is_consumed ? Status() : mark();
  is_kept_ = options_.keeps != nullptr && options_.keeps(new_->size_bytes()) && !*is_consumed;
  if (done.ok() && (*is_consumed || (!is_kept_ && new_->size_bytes() >= options_.consumed_bytes_min))) {
    // The new name also keeps another database of the same index, which a leader may send meanwhile, apart from this one.
    if (!*is_consumed) done = disk_.rename(path_, consumed_path());
    if (done.ok()) done = open_consumed();
    if (done.ok()) done = resume();
  }
  if (!done.ok()) return done;
  next_new();
  return engine_.begin_bulk();
}

Status SnapshotInstaller::mark() {
  std::string number;
  base::append_be64(number, index_.value());
  batch_.put(marker_key(), number);
  batch_.erase(checkpoint_key());
  return write();
}

Status SnapshotInstaller::open_consumed() {
  if (Status synced = disk_.sync_dir(io::parent(path_)); !synced.ok()) return synced;
  Result<std::unique_ptr<Reader>> reader = Reader::open(disk_, consumed_path());
  if (!reader.ok()) return reader.status();
  Result<std::unique_ptr<io::File>> file = disk_.open(consumed_path(), io::OpenMode::kReadWrite);
  if (!file.ok()) return file.status();
  consumed_ = std::move(*file);
  new_ = std::move(*reader);
  new_->visit_pages([this](std::string_view, const Reader::PageUse& page) { on_page(page); });
  return {};
}

// Skips what is installed according to the last checkpoint.
Status SnapshotInstaller::resume() {
  std::string key;
  const Result<bool> found = engine_.get(checkpoint_key(), &key);
  if (!found.ok() || !*found) return found.status();
  const std::string_view bucket = key.empty() ? std::string_view() : storage::bucket_name(static_cast<Bucket>(key.front()));
  if (bucket.empty()) return Status(Code::kDataLoss, "the store's meta row " + std::string(kInstalledUpToRow) + " is damaged");
  new_->skip_to(bucket, std::string_view(key).substr(1));
  old_->seek(key);
  return {};
}

void SnapshotInstaller::on_page(const Reader::PageUse& page) {
  if (!page.is_leaf || page.is_inline) return;
  const Extent next{page.id * new_->page_bytes(), (page.overflow_pages + 1) * new_->page_bytes()};
  const std::optional<Extent> done = std::exchange(leaf_, next);
  if (!done) return;
  finished_bytes_ += done->bytes;
  if (!finished_.empty() && finished_.back().offset + finished_.back().bytes == done->offset) {
    finished_.back().bytes += done->bytes;
    return;
  }
  finished_.push_back(*done);
}

bool SnapshotInstaller::is_checkpoint_due() const { return finished_bytes_ > new_->size_bytes() / kCheckpoints; }

// REQUIRES: all rows below new_key_, old and new, have been handled.
Status SnapshotInstaller::checkpoint() {
  if (Status done = write(); !done.ok()) return done;
  if (Status durable = engine_.end_bulk(); !durable.ok()) return durable;
  batch_.put(checkpoint_key(), new_key_);
  if (Status done = write(); !done.ok()) return done;
  finished_bytes_ = 0;
  const Result<uint64_t> available = disk_.free_bytes(io::parent(path_));
  const bool has_room = available.ok() && *available > new_->size_bytes();
  for (const Extent& extent : std::exchange(finished_, {})) {
    if (has_room && extent.bytes < kReleasedBytesMin) continue;
    // Where the file system cannot do this, the installation only takes more space.
    if (!io::release_in_slices(*consumed_, extent.offset, extent.bytes).ok()) break;
  }
  return engine_.begin_bulk();
}

void SnapshotInstaller::remove_database() {
  new_.reset();
  if (std::exchange(consumed_, nullptr) != nullptr) (void)io::remove_in_slices(disk_, consumed_path());
  (void)io::remove_in_slices(disk_, path_);
}

// Rows of unknown buckets are skipped.
void SnapshotInstaller::next_new() {
  new_key_.clear();
  while (new_->next()) {
    const std::optional<Bucket> bucket = storage::bucket_named(new_->bucket());
    seen_bytes_ += new_->key().size() + new_->value().size();
    if (!bucket) continue;
    new_key_ = storage::row_key(*bucket, new_->key());
    return;
  }
}

Status SnapshotInstaller::write() {
  Status done = engine_.write(batch_, /*sync=*/true);
  batch_ = storage::WriteBatch();
  return done;
}

Result<bool> SnapshotInstaller::step() {
  if (new_ == nullptr) {
    Status opened = open();
    if (!opened.ok()) return opened;
  }
  for (seen_bytes_ = 0; seen_bytes_ < kStepBytes && (more_old() || !new_key_.empty());) {
    const int order = !more_old() ? 1 : new_key_.empty() ? -1 : old_->key().compare(new_key_);
    if (order < 0 && (old_->key() == marker_key() || old_->key() == checkpoint_key())) {
      old_->next();  // Left by an interrupted installation; the last write erases it.
      continue;
    }
    if (order >= 0 && is_checkpoint_due()) {
      // An iterator that has failed has not seen all old rows.
      if (!more_old() && !old_->status().ok()) return old_->status();
      if (Status done = checkpoint(); !done.ok()) return done;
    }
    if (order < 0) {
      seen_bytes_ += old_->key().size();
      batch_.erase(old_->key());
      ++rows_written_;
    } else if (order > 0 || old_->value() != new_->value()) {
      batch_.put(new_key_, new_->value());
      ++rows_written_;
    }
    if (order <= 0) old_->next();
    if (order >= 0) next_new();
    if (batch_.bytes() >= options_.write_bytes) {
      if (Status done = write(); !done.ok()) return done;
    }
  }
  if (!old_->valid() && !old_->status().ok()) return old_->status();
  if (!new_->status().ok()) return new_->status();
  if (more_old() || !new_key_.empty()) return false;
  if (Status done = write(); !done.ok()) return done;
  if (Status durable = engine_.end_bulk(); !durable.ok()) return durable;
  batch_.erase(marker_key());
  batch_.erase(checkpoint_key());
  if (Status done = write(); !done.ok()) return done;
  // If this fails, the file that is there is brought up to date or replaced, as at a start.
  if (is_kept_) (void)put_in_place(disk_, {.path = options_.kept_path, .unfinished = path_});
  return true;
}

Status finish_installation(storage::Engine& engine, io::Disk& disk, const std::string& snap_dir, Index snapshot_index,
                           const InstallOptions& options) {
  std::string value;
  Index index = snapshot_index;
  Result<bool> marked = engine.get(marker_key(), &value);
  if (!marked.ok()) return marked.status();
  if (*marked) {
    if (value.size() != 8) return Status(Code::kDataLoss, "the store's meta row installingSnapshot is damaged");
    index = Index(base::load_be64(value.data()));
  } else {
    Result<bool> known = engine.get(storage::row_key(Bucket::kMeta, "consistent_index"), &value);
    if (!known.ok()) return known.status();
    if (*known && value.size() == 8 && base::load_be64(value.data()) >= snapshot_index.value()) return {};
  }
  if (index == Index(0)) return {};
  const std::string path = received_database_path(snap_dir, index);
  Result<bool> there = io::exists(disk, path);
  if (there.ok() && !*there && *marked) there = io::exists(disk, path + std::string(kConsumedSuffix));
  if (!there.ok()) return there.status();
  if (!*there) {
    if (!*marked) return {};
    return Status(Code::kDataLoss, "the store is in the middle of installing a snapshot and " + path + " is not there; " +
                                       std::string(storage::kRecoveryAdvice));
  }
  base::log::info("Recovering from snapshot backend", {{"path", path}, {"snapshot-index", index.value()}, base::log::shown()});
  SnapshotInstaller installer(engine, disk, path, index, options);
  for (;;) {
    Result<bool> done = installer.step();
    if (!done.ok()) return done.status();
    if (*done) return {};
  }
}

}  // namespace datadir
