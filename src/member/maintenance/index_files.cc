#include "member/maintenance/index_files.h"

#include <algorithm>
#include <utility>

#include "base/brief_log.h"
#include "base/log.h"
#include "base/os/free_memory.h"
#include "base/verify.h"
#include "storage/damage.h"
#include "storage/leveldb/seal.h"

namespace member {

using base::Result;
using base::Status;
using datadir::IndexFile;

namespace {

// Merging and loading hold two blocks of each file. rewrite() does both beside an index that may fill the memory.
constexpr size_t kRewrittenBlockBytes = 64u << 10;
constexpr uint64_t kIndexSyncBytes = 256u << 10;

}  // namespace

// A file that is being written. The destructor deletes it unless keep() was called.
class IndexFiles::Output {
 public:
  Output(io::Disk& disk, std::string path, size_t block_bytes)
      : disk_(disk),
        path_(std::move(path)),
        writer_([this](std::string_view bytes) { return write(bytes); }, /*compress=*/true, block_bytes) {}
  ~Output() {
    if (file_ != nullptr && !kept_) (void)disk_.unlink(path_);
  }
  Output(const Output&) = delete;
  Output& operator=(const Output&) = delete;

  mvcc::IndexWriter& writer() { return writer_; }
  Status finish() {
    Status status = writer_.finish();
    if (status.ok() && file_ == nullptr) status = write({});  // a merge may leave no keys; the file must exist anyway
    if (status.ok()) status = file_->sync();
    if (status.ok()) status = disk_.sync_dir(io::parent(path_));
    return status;
  }
  void keep() { kept_ = true; }

 private:
  // Syncs as it goes, so that a commit never waits behind one large sync.
  Status write(std::string_view bytes) {
    if (file_ == nullptr) {
      Result<std::unique_ptr<io::File>> opened = disk_.open(path_, io::OpenMode::kTruncate);
      if (!opened.ok()) return opened.status();
      file_ = std::move(*opened);
    }
    if (!bytes.empty()) {
      if (Status status = file_->write_at(end_, bytes); !status.ok()) return status;
    }
    end_ += bytes.size();
    if (end_ - synced_ < kIndexSyncBytes) return {};
    synced_ = end_;
    return file_->sync();
  }

  io::Disk& disk_;
  const std::string path_;
  std::unique_ptr<io::File> file_;
  uint64_t end_ = 0, synced_ = 0;
  bool kept_ = false;
  mvcc::IndexWriter writer_;
};

// The rows of one new file.
struct IndexFiles::Rows {
  Rows(std::shared_ptr<const storage::View> source, bool mid_transaction, size_t block_size)
      : view(std::move(source)), is_mid_transaction(mid_transaction), block_bytes(block_size) {}

  // IndexFile::compact_max of a chain that ends where the reader is.
  int64_t compact_max() const {
    // If the chain may end inside a transaction, only the earlier revisions are complete.
    const int64_t complete = reader->last().main - (more || is_mid_transaction ? 1 : 0);
    // A finished compaction erases nothing more. A scheduled one erases no row after the end of the view.
    return std::max(complete, more ? image.finished_compact : image.compact_revision());
  }

  const std::shared_ptr<const storage::View> view;
  const bool is_mid_transaction;
  const size_t block_bytes;
  mvcc::StoreImage image;  // the rows read so far, and the compaction revisions of `view`
  std::unique_ptr<mvcc::RowReader> reader;
  bool more = true;                       // `view` may have more rows
  std::optional<mvcc::ImageCursor> keys;  // set once reading has ended
  std::unique_ptr<Output> output;
};

struct IndexFiles::Merge {
  size_t first = 0;        // the files from this position to the newest become one
  int64_t compacted = -1;  // versions that a compaction at this revision erases are left out
  std::vector<mvcc::IndexReader> readers;
  std::unique_ptr<mvcc::IndexMerge> records;
  std::unique_ptr<Output> output;
};

IndexFiles::IndexFiles(storage::Backend& backend, io::Disk& disk, std::string dir, const IndexOptions& options)
    : backend_(backend), disk_(disk), dir_(std::move(dir)), options_(options) {
  VERIFY(options.run_rows > 0 && options.files_max > 0 && options.step_rows > 0 && options.step_records > 0);
}

IndexFiles::~IndexFiles() = default;

// --- at the start ---

std::optional<IndexFiles::Sealed> IndexFiles::open_sealed(io::Disk& disk, const std::string& dir, std::string_view seal) {
  const std::vector<IndexFile> files = datadir::parse_index_seal(seal);
  if (files.empty()) return std::nullopt;
  Sealed sealed;
  for (const IndexFile& file : files) {
    Result<mvcc::IndexReader> opened = datadir::open_index_file(disk, dir, file);
    if (!opened.ok()) return std::nullopt;
    sealed.readers.push_back(std::move(*opened));
  }
  sealed.last = files.back().last;
  return sealed;
}

std::unique_ptr<mvcc::StoreImage> IndexFiles::load() {
  const storage::View view({}, backend_.engine(), backend_.engine().snapshot());
  std::string row;
  const Result<bool> sealed = backend_.engine().get(storage::kSealKey, &row);
  std::vector<IndexFile> listed = datadir::parse_index_seal(sealed.ok() && *sealed ? row : std::string());
  datadir::SavedIndex saved = datadir::load_saved_index(view, disk_, dir_, std::move(listed), options_.load);
  for (const Status& error : saved.damage) {
    base::log::warn("cannot use the index; reading keys from the store", {{"path", dir_}, {"error", error}});
  }
  if (!saved.damage.empty()) damage_ = saved.damage.front();
  if (saved.is_outdated) {
    base::log::info("the saved index is older than the last compaction; reading keys from the store", {{"path", dir_}});
  }
  files_ = std::move(saved.files);
  rows_behind_ = saved.rows_behind;
  if (saved.image != nullptr) {
    base::log::info("read the index of keys", {{"keys", saved.image->index.size()}, {"rows-behind", rows_behind_}});
  }
  for (const IndexFile& file : files_) next_number_ = std::max(next_number_, file.number + 1);
  renew_seal();
  remove_unlisted_files();
  return std::move(saved.image);
}

// Deletes rejected files and those left by a killed process.
void IndexFiles::remove_unlisted_files() {
  const Result<std::vector<std::string>> names = disk_.list(dir_);
  if (!names.ok()) return;
  for (const std::string& name : *names) {
    const bool is_listed = std::any_of(files_.begin(), files_.end(),
                                       [&](const IndexFile& file) { return io::base_name(path_of(file.number)) == name; });
    if (is_listed || !name.starts_with(datadir::kIndexFilePrefix)) continue;
    if (const Status removed = disk_.unlink(io::join(dir_, name)); !removed.ok()) {
      base::log::warn("cannot remove an index file", {{"path", io::join(dir_, name)}, {"error", removed}});
    }
  }
}

// --- while the member runs ---

void IndexFiles::renew_seal() {
  // Each file continues the one before it, and a longer chain survives at least the same compactions.
  for (size_t i = 1; i < files_.size(); ++i) {
    VERIFY(files_[i - 1].last < files_[i].last && files_[i - 1].compact_max <= files_[i].compact_max);
  }
  backend_.keep_seal(datadir::encode_index_seal(files_));
}

void IndexFiles::discard() {
  rows_.reset();
  merge_.reset();
  for (const IndexFile& file : files_) unused_.push_back(file.number);
  files_.clear();
  renew_seal();
}

void IndexFiles::rewrite(const std::shared_ptr<const storage::View>& view) {
  discard();
  rewritten_versions_ = 0;
  const size_t block_bytes = std::min(options_.load.block_bytes, kRewrittenBlockBytes);
  rows_ = std::make_unique<Rows>(view, /*mid_transaction=*/false, block_bytes);
  while (rows_ != nullptr) {
    const size_t files_before = files_.size();
    (void)step();
    if (files_.size() <= files_before) continue;
    rewritten_versions_ += files_.back().versions;
    std::unique_ptr<Rows> rest = std::move(rows_);
    while (begin_merge()) {
      merge_->output = std::make_unique<Output>(disk_, path_of(next_number_), block_bytes);
      while (step()) {
      }
    }
    if (!files_.empty()) rows_ = std::move(rest);
  }
  base::release_free_memory();
}

std::unique_ptr<mvcc::StoreImage> IndexFiles::load_rewritten() {
  const storage::View view({}, backend_.engine(), backend_.engine().snapshot());
  base::release_free_memory();
  // Another thread would take new memory instead of what this thread has just freed.
  const datadir::IndexLoadOptions options{options_.load.block_bytes, SIZE_MAX};
  datadir::SavedIndex saved = datadir::load_saved_index(view, disk_, dir_, files_, options);
  // Loading drops the rows that a finished compaction has left behind. Only a scan has them erased.
  if (saved.image == nullptr || saved.files.size() != files_.size() || saved.image->index.versions() != rewritten_versions_) {
    discard();
    return nullptr;
  }
  renew_seal();
  return std::move(saved.image);
}

void IndexFiles::discard_damaged(uint32_t number, const Status& damage) {
  if (std::ranges::count(files_, number, &IndexFile::number) == 0) return;
  base::log::warn("the saved index is damaged; rebuilding it from the store", {{"error", damage}});
  damage_ = damage;
  discard();
}

void IndexFiles::discard_after_error(const Status& error) {
  base::log::warn("cannot write the index; the next start reads all keys",
                  {{"path", dir_}, {"error", error}, base::log::begins(dir_)});
  discard();
}

void IndexFiles::begin_rows(std::shared_ptr<const storage::View> view, bool is_mid_transaction) {
  merge_.reset();
  rows_ = std::make_unique<Rows>(std::move(view), is_mid_transaction, options_.load.block_bytes);
}

bool IndexFiles::begin_merge() {
  if (files_.size() <= options_.files_max) return false;
  // Starting at the newest file, take older ones while they are no larger than those taken. This bounds write amplification.
  size_t first = files_.size() - 1;
  for (uint64_t versions = files_[first].versions; first > 0 && files_[first - 1].versions <= versions;) {
    versions += files_[--first].versions;
  }
  first = std::min(first, files_.size() - 2);
  auto merge = std::make_unique<Merge>();
  merge->first = first;
  for (size_t i = first; i < files_.size(); ++i) {
    Result<mvcc::IndexReader> opened = datadir::open_index_file(disk_, dir_, files_[i]);
    if (!opened.ok()) {
      if (storage::is_unreadable(opened.status())) {
        discard_damaged(files_[i].number, datadir::with_index_file_path(dir_, files_[i], opened.status()));
      } else {
        discard_after_error(opened.status());
      }
      return false;
    }
    merge->readers.push_back(std::move(*opened));
  }
  // Only a merge of the whole chain may drop versions: a tombstone may be the only record that a key of an older file is gone.
  if (first == 0) {
    mvcc::StoreImage compactions;
    const storage::View view({}, backend_.engine(), backend_.engine().snapshot());
    if (const Status read = mvcc::read_compactions(view, &compactions); !read.ok()) return false;
    merge->compacted = compactions.finished_compact;
  }
  merge->records = std::make_unique<mvcc::IndexMerge>(merge->readers, merge->compacted);
  merge->output = std::make_unique<Output>(disk_, path_of(next_number_), options_.load.block_bytes);
  merge_ = std::move(merge);
  return true;
}

bool IndexFiles::step() {
  if (rows_ == nullptr && merge_ == nullptr) return false;
  const Result<bool> more = rows_ != nullptr ? step_rows() : step_merge();
  if (more.ok() && *more) return true;
  if (!more.ok()) discard_after_error(more.status());
  rows_.reset();
  merge_.reset();
  return false;
}

// The first phase of a new file. False: there are no new rows, so there will be no file.
Result<bool> IndexFiles::read_rows() {
  Rows& rows = *rows_;
  if (rows.reader == nullptr) {
    if (Status read = mvcc::read_compactions(*rows.view, &rows.image); !read.ok()) return read;
    if (!survives_compaction(rows.image.finished_compact)) {
      return Status(base::Code::kFailedPrecondition, "a compaction erased rows that were not saved yet");
    }
    const mvcc::Revision after = files_.empty() ? mvcc::Revision{1, -1} : files_.back().last;
    rows.reader = std::make_unique<mvcc::RowReader>(*rows.view, after, rows.image);
  }
  const Result<bool> more = rows.reader->read(std::min(options_.step_rows, options_.run_rows - rows.reader->rows()));
  if (more.status().code() == base::Code::kDataLoss) backend_.engine().report_damage(more.status());
  if (!more.ok()) return more;
  rows.more = *more;
  if (rows.more && rows.reader->rows() < options_.run_rows && rows.reader->key_bytes() < options_.run_key_bytes) return true;
  if (rows.reader->rows() == 0) {
    if (files_.empty()) return false;
    files_.back().compact_max = std::max(files_.back().compact_max, rows.compact_max());
    renew_seal();
    return false;
  }
  rows.keys.emplace(rows.image);
  rows.output = std::make_unique<Output>(disk_, path_of(next_number_), rows.block_bytes);
  return true;
}

Result<bool> IndexFiles::step_rows() {
  Rows& rows = *rows_;
  if (!rows.keys) return read_rows();
  mvcc::IndexWriter& writer = rows.output->writer();
  if (Status status = rows.keys->add_to(writer, options_.step_records); !status.ok()) return status;
  if (rows.keys->more()) return true;
  if (Status status = rows.output->finish(); !status.ok()) return status;

  IndexFile file{next_number_++, writer.digest(), writer.versions(), rows.reader->last()};
  file.compact_min = rows.image.finished_compact;
  file.compact_max = std::max(rows.compact_max(), files_.empty() ? int64_t{-1} : files_.back().compact_max);
  files_.push_back(file);
  rows.output->keep();
  renew_seal();
  if (!rows.more) base::log::notice_end(dir_, "the index is written again");
  if (!rows.more) return false;
  rows_ = std::make_unique<Rows>(rows.view, rows.is_mid_transaction, rows.block_bytes);
  return true;
}

Result<bool> IndexFiles::step_merge() {
  Merge& merge = *merge_;
  mvcc::IndexWriter& writer = merge.output->writer();
  for (size_t i = 0; i < options_.step_records; ++i) {
    mvcc::KeyRecord* record = merge.records->next();
    if (record != nullptr) {
      const Status status = writer.add(*record);
      mvcc::KeyRecord::free(record);
      if (!status.ok()) return status;
      continue;
    }
    if (const std::optional<size_t> damaged = merge.records->damaged()) {
      const uint32_t number = files_[merge.first + *damaged].number;
      discard_damaged(number, Status(base::Code::kDataLoss, path_of(number) + ": corrupt index file"));
      return false;
    }
    if (Status status = merge.output->finish(); !status.ok()) return status;
    const IndexFile newest = files_.back();
    for (size_t old = merge.first; old < files_.size(); ++old) unused_.push_back(files_[old].number);
    files_.resize(merge.first);
    files_.push_back({next_number_++, writer.digest(), writer.versions(), newest.last,
                      std::max(newest.compact_min, merge.compacted), newest.compact_max});
    merge.output->keep();
    renew_seal();
    return false;
  }
  return true;
}

void IndexFiles::finish() {
  storage::WriteBatch batch;
  batch.put(storage::kSealKey, datadir::encode_index_seal(files_));
  const Status status = backend_.engine().write(batch, /*sync=*/true);
  if (!status.ok()) base::log::warn("cannot seal the store; the next start reads all keys", {{"error", status}});
}

void IndexFiles::remove_unused() {
  if (!backend_.is_sealed()) return;
  for (const uint32_t number : std::exchange(unused_, {})) (void)disk_.unlink(path_of(number));
}

}  // namespace member
