#include "storage/leveldb/leveldb_engine.h"

#include <leveldb/cache.h>
#include <leveldb/comparator.h>
#include <leveldb/db.h>
#include <leveldb/filter_policy.h>
#include <leveldb/write_batch.h>

#include <algorithm>
#include <atomic>
#include <optional>
#include <utility>
#include <vector>

#include "base/brief_log.h"
#include "base/bytes.h"
#include "base/log.h"
#include "base/no_wait.h"
#include "base/verify.h"
#include "storage/damage.h"
#include "storage/keyspace.h"
#include "storage/leveldb/key_order.h"
#include "storage/leveldb/left_over.h"
#include "storage/leveldb/leveldb_env.h"
#include "storage/leveldb/leveldb_handle.h"
#include "storage/leveldb/leveldb_log.h"
#include "storage/leveldb/leveldb_records.h"
#include "storage/leveldb/leveldb_rows.h"
#include "storage/leveldb/leveldb_table.h"
#include "storage/leveldb/long_value.h"
#include "storage/leveldb/seal.h"
#include "storage/leveldb/value_files.h"
#include "storage/leveldb/value_mover.h"

namespace storage {

using base::Code;
using base::Result;
using base::Status;

namespace {

constexpr int kBloomBitsPerKey = 10;
// Its value is the highest revision of which the tables may hold different copies.
constexpr std::string_view kRewrittenKey = "\xffrewritten";
constexpr size_t kMarkTailBytes = 32;                         // of the marker key at the end of a range that compact() rewrites
constexpr size_t kGcStepsPerFile = 16;                        // one GC step moves this fraction of a value file
constexpr uint64_t kNearRevisions = 64;                       // LevelDB steps to such a row faster than it looks it up
constexpr size_t kBatchKeptBytes = 4u << 20;                  // a batch up to this size keeps its memory for the next write
constexpr int kLevelDbFilesMin = 74, kLevelDbFilesMax = 375;  // it keeps the index and filter of each in memory
constexpr int kDirectFilesMin = 8;
constexpr size_t kTableBytes = 2u << 20;  // LevelDB's max_file_size

std::function<void(LevelDbOptions&)> g_adjust_options;

// Two segments of the Raft log, which keeps five.
constexpr uint64_t kLongBytesPerLogMax = 128u << 20;

class RowOrder final : public leveldb::Comparator {
 public:
  // `stored_name` is the name in the existing manifest. New manifests get the current format's name.
  RowOrder(const LevelDbEnv& env, std::string stored_name) : env_(env), stored_name_(std::move(stored_name)) {}
  const char* Name() const override {
    return stored_name_.empty() || env_.has_manifest() ? kStoreFormat4 : stored_name_.c_str();
  }
  int Compare(const leveldb::Slice& a, const leveldb::Slice& b) const override { return compare_keys(to_view(a), to_view(b)); }
  void FindShortestSeparator(std::string* start, const leveldb::Slice& limit) const override {
    bytes_->FindShortestSeparator(start, limit);
  }
  void FindShortSuccessor(std::string* key) const override { bytes_->FindShortSuccessor(key); }

 private:
  const LevelDbEnv& env_;
  const std::string stored_name_;
  const leveldb::Comparator* const bytes_ = leveldb::BytewiseComparator();
};

// Of the descriptors, value files get a quarter, LevelDB about as many, and the TableDirectory the rest.
int leveldb_files(int all) { return std::clamp(all / 4, kLevelDbFilesMin, kLevelDbFilesMax); }
int direct_files(int all) { return std::max(all - all / 4 - leveldb_files(all), kDirectFilesMin); }

// The main revision of a row of Bucket::kKey; 0 if the key is too short.
uint64_t main_of(std::string_view key) { return key.size() < 9 ? 0 : base::load_be64(key.data() + 1); }

bool is_revision_key(std::string_view key) { return key.starts_with(static_cast<char>(Bucket::kKey)); }

// Finds the table that `status` is about, which LevelDB does not name.
Status locate_corrupt_table(io::Disk& disk, const std::vector<std::string>& paths, const leveldb::Status& status) {
  for (const std::string& path : paths) {
    if (!path.ends_with(".ldb")) continue;
    const Status checked = check_table(disk, path).status();
    if (checked.code() == Code::kDataLoss) return leveldb_data_loss(std::string(checked.text()));
  }
  return from_leveldb(status);
}

// Passes errors that mean damage to the handler, and returns each status unchanged.
struct DamageReporter {
  Status check_read(Status result, Evidence evidence = Evidence::kFailedRead) const {
    if (base::NoWait::refused()) return base::NoWait::error();  // not damage: the read will be repeated
    if (!result.ok() && handler && is_unreadable(result)) handler(result, evidence);
    return result;
  }
  Status check_write(Status result) const {
    if (!result.ok() && handler && is_damage(result)) handler(result, Evidence::kFailedRead);
    return result;
  }
  LevelDbEngine::DamageHandler handler;
};

// The value of kRewrittenKey in memory. It rises before the write that rewrites a row, and falls to 0 once the tables hold one
// copy of each row. That helps only readers that begin afterwards: earlier ones have old tables, or need the old copies.
struct RewrittenMark {
  std::atomic<uint64_t> revision = 0;
  std::atomic<uint64_t> epoch = 0;  // rises before `revision` falls; a reader notes it before it pins its rows
};

class Snapshot final : public EngineSnapshot {
 public:
  Snapshot(const LevelDbHandle& db, const ValueFiles& values, uint64_t epoch)
      : epoch_(epoch), files_(values.pin([this, &db] { rows_.emplace(db); })) {}
  uint64_t epoch() const { return epoch_; }
  const LevelDbView& rows() const { return *rows_; }
  const ValueFiles::SetPointer& files() const { return files_; }

 private:
  const uint64_t epoch_;
  std::optional<LevelDbView> rows_;
  const ValueFiles::SetPointer files_;
};

// False if `row` refers to a value file that is not in `files`.
bool is_readable_with(const ValueFiles::Set& files, std::string_view row) {
  if (!looks_like_reference(row)) return true;
  const std::optional<Reference> reference = parse_reference(row);
  return !reference || reference->location.bytes == 0 || files.contains(reference->location.file);
}

// REQUIRES: room for reference.value_bytes().
Status read_full_value(const ValueFiles& values, const ValueFiles::Set& files, const Reference& reference, char* value,
                       ValueFiles::Window* window) {
  char* const part = reference.copy_inline_bytes(value);
  return reference.location.bytes == 0 ? Status() : values.read(files, reference.location, part, window);
}
Status read_full_value(const ValueFiles& values, const ValueFiles::Set& files, const Reference& reference, std::string* value,
                       ValueFiles::Window* window = nullptr) {
  value->resize(reference.value_bytes());
  return read_full_value(values, files, reference, value->data(), window);
}

struct Change {
  std::string_view key, value;
  bool is_erase;
};

// Fills `rows` with the changes sorted by key, one per key.
void sort_changes(const Changes& changes, std::vector<Change>& rows) {
  rows.clear();
  bool ascend = true;
  changes.for_each([&](std::string_view key, std::string_view value, bool is_erase) {
    ascend = ascend && (rows.empty() || rows.back().key < key);
    rows.push_back({key, value, is_erase});
  });
  if (ascend) return;
  // The last change of a key wins.
  std::reverse(rows.begin(), rows.end());
  std::stable_sort(rows.begin(), rows.end(), [](const Change& a, const Change& b) { return a.key < b.key; });
  rows.erase(std::unique(rows.begin(), rows.end(), [](const Change& a, const Change& b) { return a.key == b.key; }),
             rows.end());
}

void put_inline(std::string_view key, std::string_view value, leveldb::WriteBatch& batch) {
  const std::string escaped = looks_like_reference(value) ? encode_reference({{}, 0, value}) : "";
  batch.Put(to_slice(key), to_slice(escaped.empty() ? value : escaped));
}

bool is_empty(const leveldb::WriteBatch& batch) { return batch.ApproximateSize() == leveldb::WriteBatch().ApproximateSize(); }

// A key in [begin, limit) that is very close to `limit`. REQUIRES: begin < limit.
std::string last_before(std::string_view begin, std::string_view limit) {
  std::string key(limit);
  const char end = key.back();
  key.pop_back();
  if (end != '\0') {
    key += static_cast<char>(end - 1);
    key.append(kMarkTailBytes, '\xff');
  }
  return std::max(key, std::string(begin));
}

// Finds revisions of which every copy is right, whatever moment the reader sees: in the tables, or else in LevelDB's memory.
class RevisionFinder {
 public:
  RevisionFinder(const TableDirectory& tables, const LevelDbHandle& db, const RewrittenMark& rewritten, uint64_t epoch)
      : rows_(tables), db_(db), rewritten_(rewritten), epoch_(epoch) {}

  // Valid until the next call. nullopt: only a read of the reader's own moment can tell, and that also reports errors.
  std::optional<std::string_view> find(std::string_view key, const ValueFiles::Set& files) {
    if (!has_one_copy(key)) return std::nullopt;
    std::optional<std::string_view> row;
    // An old copy may refer to a file that GC has moved the value out of.
    if (rows_.find(key) && is_readable_with(files, rows_.value())) {
      row = rows_.value();
    } else if (!base::NoWait::refused() && db_.get(key, &newest_).ok() && is_readable_with(files, newest_)) {
      row = newest_;
    }
    // The mark is raised before the write that rewrites a row, so it is checked again after the read.
    return has_one_copy(key) ? row : std::nullopt;
  }

  // Whether the tables show that the row refers to no value file. For the ascending keys that a compaction erases, this costs a
  // fraction of LevelDB's lookup. GC replaces only references, so an old copy gives the same answer. From the thread that
  // writes.
  bool is_inline(std::string_view key) { return has_one_copy(key) && rows_.find(key) && !looks_like_reference(rows_.value()); }

 private:
  bool has_one_copy(std::string_view key) const {
    return is_revision_key(key) && main_of(key) > rewritten_.revision && epoch_ == rewritten_.epoch;
  }

  LevelDbRows rows_;
  const LevelDbHandle& db_;
  const RewrittenMark& rewritten_;
  const uint64_t epoch_;
  std::string newest_;
};

class Iterator final : public EngineIterator {
 public:
  enum class ReadMode : uint8_t { kValues, kOutlines };

  // `files` and `view` belong to the same moment as `rows`.
  Iterator(std::unique_ptr<leveldb::Iterator> rows, io::Disk& disk, const ValueFiles& values, ValueFiles::SetPointer files,
           ReadMode mode, RevisionFinder finder, std::optional<LevelDbView> view, const DamageReporter& reporter)
      : disk_(disk),
        reporter_(reporter),
        values_(values),
        files_(std::move(files)),
        mode_(mode),
        it_(std::move(rows)),
        finder_(std::move(finder)),
        view_(std::move(view)) {}

  void seek(std::string_view key) override {
    move([&] { it_->Seek(to_slice(key)); });
  }
  void seek_to_last_before(std::string_view limit) override {
    move([&] {
      it_->Seek(to_slice(std::min(limit, std::string_view(&kLedgerByte, 1))));
      if (it_->Valid()) {
        it_->Prev();
      } else if (it_->status().ok()) {
        it_->SeekToLast();
      }
    });
  }
  bool valid() const override { return valid_; }
  void next() override {
    move([this] { it_->Next(); });
  }
  std::string_view key() const override { return key_; }
  std::string_view value() const override {
    if (!reference_) return row_;
    return has_full_value_ ? std::string_view(full_value_) : reference_->rest;
  }
  size_t value_bytes() const override { return reference_ ? reference_->value_bytes() : row_.size(); }
  uint32_t extend_crc(uint32_t crc) const override {
    return reference_ ? reference_->extend_crc(crc) : EngineIterator::extend_crc(crc);
  }
  Status copy_value(char* to) const override {
    if (reference_ && !has_full_value_)
      return reporter_.check_read(read_full_value(values_, *files_, *reference_, to, &window_));
    return EngineIterator::copy_value(to);
  }
  bool find(std::string_view key) override {
    const bool is_near = main_of(key) - std::exchange(last_found_, main_of(key)) <= kNearRevisions;
    std::optional<std::string_view> row = finder_.find(key, *files_);
    if (!row && !is_near && view_ && view_->get(key, &looked_up_).ok()) row = looked_up_;
    // After a refused read, LevelDB's iterator would try every further block.
    if (!row && !base::NoWait::refused()) return EngineIterator::find(key);
    valid_ = false;  // LevelDB's iterator is at another row
    if (!row) damage_ = base::NoWait::error();
    return row && load_row(*row);
  }
  Status status() const override { return damage_; }

 private:
  // LevelDB's iterators are deeply nested, so each accessor is called once per step, and status() only after a disk read.
  template <class Move>
  void move(const Move& how) {
    const uint64_t reads = LevelDbEnv::reads();
    how();
    valid_ = it_->Valid();
    damage_ = {};
    if (!valid_ || LevelDbEnv::reads() != reads || base::NoWait::refused()) {
      if (const leveldb::Status status = it_->status(); !status.ok()) {
        valid_ = false;  // LevelDB would skip the corrupt block
        damage_ = reporter_.check_read(status.IsCorruption() ? locate_corrupt_table(disk_, LevelDbEnv::recent_files(), status)
                                                             : from_leveldb(status));
      }
    }
    if (!valid_) return;
    key_ = to_view(it_->key());
    valid_ = !key_.starts_with(kLedgerByte);
    if (valid_) valid_ = load_row(to_view(it_->value()));
  }

  bool load_row(std::string_view row) {
    row_ = row;
    if (!damage_.ok()) damage_ = {};
    reference_ = looks_like_reference(row) ? parse_reference(row) : std::nullopt;
    has_full_value_ = reference_ && (mode_ == ReadMode::kValues || reference_->rest.empty());
    if (has_full_value_) damage_ = reporter_.check_read(read_full_value(values_, *files_, *reference_, &full_value_, &window_));
    return damage_.ok();
  }

  io::Disk& disk_;
  const DamageReporter& reporter_;
  const ValueFiles& values_;
  ValueFiles::SetPointer files_;
  const ReadMode mode_;
  std::unique_ptr<leveldb::Iterator> it_;
  bool valid_ = false;
  std::string_view key_, row_;          // the current row
  std::optional<Reference> reference_;  // of the row
  bool has_full_value_ = false;         // full_value_ is its value
  std::string full_value_;
  mutable ValueFiles::Window window_;
  Status damage_;

  // State of find().
  RevisionFinder finder_;
  const std::optional<LevelDbView> view_;
  uint64_t last_found_ = 0;
  std::string looked_up_;
};

}  // namespace

struct LevelDbEngine::Impl {
  Impl(io::Disk& disk_in, const std::string& dir_in, std::string order_found, const LevelDbOptions& options_in)
      : disk(disk_in),
        dir(dir_in),
        options(options_in),
        tables(disk, dir, direct_files(options.open_files_max)),
        env(disk, [this](uint64_t offset, std::string_view bytes) { tables.follow_manifest(offset, bytes); }),
        order(env, std::move(order_found)),
        values(disk, dir, options),
        db(env, dir) {}

  std::unique_ptr<EngineIterator> iterate(const EngineSnapshot* at, Iterator::ReadMode mode) const {
    const auto* const snapshot = static_cast<const Snapshot*>(at);
    RevisionFinder revisions = finder(snapshot);
    std::unique_ptr<leveldb::Iterator> rows = snapshot != nullptr ? snapshot->rows().iterate() : nullptr;
    ValueFiles::SetPointer files = snapshot != nullptr ? snapshot->files() : values.pin([&] { rows = db.iterate(); });
    return std::make_unique<Iterator>(std::move(rows), disk, values, std::move(files), mode, std::move(revisions),
                                      snapshot != nullptr ? std::optional(snapshot->rows()) : std::nullopt, reporter);
  }
  RevisionFinder finder(const Snapshot* snapshot) const {
    return {tables, db, rewritten, snapshot != nullptr ? snapshot->epoch() : rewritten.epoch.load()};
  }
  // Revisions are normally written once, in ascending order, so any table that has one has the right copy. A received snapshot
  // or a tool can replace existing revisions; this records up to which revision that happened.
  void track_revisions(const std::vector<Change>& changes, leveldb::WriteBatch& batch) {
    // Only a snapshot erases the last revision. Its key may be reused while some tables still hold the old row, and after
    // a restart nothing would show that. So the stored mark assumes it, until the next revision tells.
    const auto end = std::lower_bound(changes.begin(), changes.end(), last_revision,
                                      [](const Change& change, const std::string& key) { return change.key < key; });
    if (end != changes.end() && end->is_erase && end->key == last_revision) {
      put_rewritten_to(std::max(rewritten.revision.load(), main_of(last_revision)), batch);
    }
    const auto is_revision = [](const Change& change) { return !change.is_erase && is_revision_key(change.key); };
    const auto first = std::find_if(changes.begin(), changes.end(), is_revision);
    if (first == changes.end()) return;
    if (first->key <= last_revision) raise_rewritten_to(main_of(last_revision), batch);
    if (!has_rewritten_row) put_rewritten_to(rewritten.revision, batch);
    const auto last = std::find_if(changes.rbegin(), changes.rend(), is_revision);
    last_revision = std::max(last_revision, std::string(last->key));
  }
  void raise_rewritten_to(uint64_t to, leveldb::WriteBatch& batch) {
    if (to <= rewritten.revision) return;
    rewritten.revision = to;
    put_rewritten_to(rewritten.revision, batch);
  }
  void put_rewritten_to(uint64_t to, leveldb::WriteBatch& batch) {
    std::string value;
    base::append_be64(value, to);
    batch.Put(to_slice(kRewrittenKey), value);
    has_rewritten_row = to == rewritten.revision;
  }

  io::Disk& disk;
  const std::string dir;
  const LevelDbOptions options;
  // LevelDB uses these, so they are declared before `db`.
  TableDirectory tables;
  LevelDbEnv env;
  std::unique_ptr<leveldb::Logger> log;
  std::unique_ptr<leveldb::Cache> cache;
  std::unique_ptr<const leveldb::FilterPolicy> filter;
  const RowOrder order;
  ValueFiles values;
  LevelDbHandle db;
  DamageReporter reporter;
  std::optional<ValueMover> mover;  // of the file that is being collected
  Status failure;                   // of an earlier write, whose changes to `values` must never be committed
  uint64_t long_bytes = 0;          // written since maintain() last began a log
  uint64_t unmerged_bytes = 0;      // written since maintain() last looked at the free space
  bool logged_disk_full = false;    // GC found the disk full and has logged it
  bool lacks_room = false;          // the same, in its last step
  bool is_sealed = false;           // see seal.h
  bool is_unfinished = false;       // the row kUnfinishedKey exists
  bool is_writing_ahead = false;    // between write_ahead() and the next write
  struct WriteBuffers {
    std::vector<Change> rows;
    leveldb::WriteBatch batch;
  };
  // Buffers of write() and write_ahead(), reused from call to call.
  std::unique_ptr<WriteBuffers> write_buffers, ahead_buffers;
  std::string last_revision;
  RewrittenMark rewritten;
  bool has_rewritten_row = false;  // the row kRewrittenKey holds rewritten.revision
};

void set_leveldb_options_for_test(std::function<void(LevelDbOptions&)> adjust) { g_adjust_options = std::move(adjust); }

LevelDbEngine::LevelDbEngine(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
LevelDbEngine::~LevelDbEngine() {
  impl_->env.set_read_patience({});
  impl_->env.let_go();
  impl_->db.close();
  while (impl_->env.remove_left_over()) {
  }
}

namespace {

// Checks the files under LevelDB's lock, and releases it on return so that LevelDB can take it.
Result<LevelDbFiles> check_locked(io::Disk& disk, const std::string& dir) {
  const Result<std::unique_ptr<io::File>> lock = disk.open(io::join(dir, "LOCK"), io::OpenMode::kCreate);
  if (!lock.ok()) return lock.status();
  if (Status done = (*lock)->lock(); !done.ok()) return done;
  return check_leveldb(disk, dir);
}

}  // namespace

Result<std::unique_ptr<LevelDbEngine>> LevelDbEngine::open(io::Disk& disk, const std::string& dir,
                                                           const LevelDbOptions& requested) {
  if (Status done = io::make_dirs(disk, dir); !done.ok()) return done;
  Result<LevelDbFiles> found = check_locked(disk, dir);
  if (!found.ok()) return found.status();

  const Result<std::string> left_over_suffix =
      found->left_over.empty() ? std::string() : set_left_over_aside(disk, dir, found->left_over);
  if (!left_over_suffix.ok()) return left_over_suffix.status();

  LevelDbOptions effective = requested;
  if (g_adjust_options) g_adjust_options(effective);
  auto impl = std::make_unique<Impl>(disk, dir, std::move(found->order), effective);
  impl->env.add_size(static_cast<int64_t>(found->bytes));
  leveldb::Logger* log = nullptr;
  (void)impl->env.NewLogger({}, &log);  // Cannot fail.
  impl->log.reset(log);
  impl->cache.reset(leveldb::NewLRUCache(effective.block_cache_bytes));
  impl->filter.reset(leveldb::NewBloomFilterPolicy(kBloomBitsPerKey));
  leveldb::Options options;
  options.env = &impl->env;
  options.create_if_missing = true;
  options.paranoid_checks = true;
  options.info_log = impl->log.get();
  options.block_cache = impl->cache.get();
  options.filter_policy = impl->filter.get();
  options.write_buffer_size = effective.write_buffer_bytes;
  options.max_file_size = kTableBytes;
  options.comparator = &impl->order;
  options.max_open_files = leveldb_files(effective.open_files_max);
  options.compression = effective.snappy ? leveldb::kSnappyCompression : leveldb::kNoCompression;
  impl->env.hold_back();
  impl->env.set_read_patience(effective.merge_patience);
  if (const leveldb::Status opened = impl->db.open(options); !opened.ok()) return from_leveldb(opened);
  std::unique_ptr<LevelDbEngine> engine(new LevelDbEngine(std::move(impl)));
  if (Status rewritten = engine->rewrite_split_keys(found->split_keys); !rewritten.ok()) return rewritten;
  if (Status loaded = engine->load_ledger(*left_over_suffix); !loaded.ok()) return loaded;
  return engine;
}

// Writes the current state of each key again. The new version hides both halves of the split, and a compaction that brings it
// to their level takes both tables, since both overlap it. Compactions are held back until this write is durable.
Status LevelDbEngine::rewrite_split_keys(const std::vector<std::string>& keys) {
  if (keys.empty()) return {};
  VERIFY(impl_->env.holds_back());
  leveldb::WriteBatch batch;
  std::string row;
  for (const std::string& key : keys) {
    const leveldb::Status found = impl_->db.get(key, &row);
    if (!found.ok() && !found.IsNotFound()) return from_leveldb(found);
    found.ok() ? batch.Put(key, row) : batch.Delete(key);
  }
  return from_leveldb(impl_->db.write(batch, /*sync=*/true));
}

Status LevelDbEngine::load_ledger(const std::string& left_over_suffix) {
  const std::unique_ptr<leveldb::Iterator> row = impl_->db.iterate();
  std::string unfinished;
  for (row->Seek(leveldb::Slice(&kLedgerByte, 1)); row->Valid(); row->Next()) {
    if (to_view(row->key()) == kSealKey) {
      impl_->is_sealed = true;
    } else if (to_view(row->key()) == kRewrittenKey) {
      impl_->rewritten.revision = row->value().size() == 8 ? base::load_be64(row->value().data()) : UINT64_MAX;
      impl_->has_rewritten_row = true;
    } else if (to_view(row->key()) == kUnfinishedKey) {
      unfinished = row->value().ToString();
    } else if (Status done = impl_->values.load(to_view(row->key()), to_view(row->value())); !done.ok()) {
      return done;
    }
  }
  if (!row->status().ok()) return from_leveldb(row->status());
  if (!unfinished.empty()) {
    if (Status done = erase_unfinished(unfinished); !done.ok()) return done;
  }
  const std::unique_ptr<leveldb::Iterator> last = impl_->db.iterate();
  last->Seek(bucket_end(Bucket::kKey));
  last->Valid() ? last->Prev() : last->SeekToLast();
  if (last->Valid()) impl_->last_revision = last->key().ToString();
  // Earlier releases did not record which revisions were rewritten.
  const bool has_revisions = last->Valid() && last->key()[0] == static_cast<char>(Bucket::kKey);
  if (has_revisions && !impl_->has_rewritten_row) impl_->rewritten.revision = main_of(impl_->last_revision);
  if (!last->status().ok()) return from_leveldb(last->status());
  const auto verify_live = [this](uint32_t file) { return verify_live_values(impl_->db, impl_->values, file); };
  return impl_->values.open(verify_live, left_over_suffix);
}

// Erases the rows of a write_ahead() whose write() never came.
Status LevelDbEngine::erase_unfinished(const std::string& first) {
  leveldb::WriteBatch batch;
  uint64_t last = main_of(first);
  const std::unique_ptr<leveldb::Iterator> row = impl_->db.iterate();
  for (row->Seek(first); row->Valid() && row->key()[0] == first[0]; row->Next()) {
    last = main_of(to_view(row->key()));
    batch.Delete(row->key());
    if (batch.ApproximateSize() < impl_->options.rollback_batch_bytes) continue;
    if (Status done = synced_write(batch); !done.ok()) return done;
    batch.Clear();
  }
  if (!row->status().ok()) return from_leveldb(row->status());
  batch.Delete(to_slice(kUnfinishedKey));
  impl_->raise_rewritten_to(last, batch);  // These keys will be reused while some tables still hold the old rows.
  return synced_write(batch);
}

Result<bool> LevelDbEngine::get(std::string_view key, std::string* value, const EngineSnapshot* snapshot) const {
  for (std::optional<uint32_t> missing_file;;) {
    const leveldb::Status found =
        snapshot != nullptr ? static_cast<const Snapshot*>(snapshot)->rows().get(key, value) : impl_->db.get(key, value);
    if (found.IsNotFound()) return false;
    if (!found.ok()) return impl_->reporter.check_read(from_leveldb(found));
    if (!looks_like_reference(*value)) return true;
    const std::string row = std::move(*value);
    const std::optional<Reference> reference = parse_reference(row);
    VERIFY(reference.has_value());
    const ValueFiles::SetPointer files =
        snapshot != nullptr ? static_cast<const Snapshot*>(snapshot)->files() : impl_->values.pin([] {});
    // GC may have moved the value and dropped its file since the row was read. Then read the row again.
    const uint32_t file = reference->location.file;
    if (snapshot == nullptr && reference->location.bytes > 0 && !files->contains(file) && missing_file != file) {
      missing_file = file;
      continue;
    }
    if (Status done = read_full_value(impl_->values, *files, *reference, value); !done.ok())
      return impl_->reporter.check_read(done);
    return true;
  }
}

Status LevelDbEngine::rewrite_long_part(std::string_view key, std::string_view part) {
  const ValueFiles::SetPointer files = impl_->values.pin([] {});  // None of them is recycled meanwhile.
  std::string row;
  if (const leveldb::Status found = impl_->db.get(key, &row); !found.ok()) return from_leveldb(found);
  const Status rewritten = impl_->values.rewrite(*files, parse_reference(row).value_or(Reference()).location, key, part);
  return rewritten.cause() == base::Cause::kIoError ? move_long_part(key, row, part) : rewritten;
}

// The kernel must read a block before it can write a part of it. Writing the whole block would destroy the other values in it,
// which may be the only copies and may become readable again.
Status LevelDbEngine::move_long_part(std::string_view key, std::string_view row, std::string_view part) {
  if (!impl_->failure.ok()) return impl_->failure;
  ValueFiles& values = impl_->values;
  Reference reference = parse_reference(row).value();
  values.mark_damaged(reference.location.file);
  const Result<ValueLocation> location = values.add(ValueFiles::Source::kMoved, key, part);
  if (Status copied = location.ok() ? values.sync() : location.status(); !copied.ok()) {
    values.roll_back();
    return copied;
  }
  values.release(key, std::exchange(reference.location, *location));
  leveldb::WriteBatch batch;
  impl_->track_revisions({{key, {}, false}}, batch);  // The old copy of the row refers to a file that stays.
  batch.Put(to_slice(key), encode_reference(reference));
  return commit(batch);
}

Result<bool> LevelDbEngine::find(std::string_view key, std::string* value, const EngineSnapshot* snapshot) const {
  const ValueFiles::SetPointer files =
      snapshot != nullptr ? static_cast<const Snapshot*>(snapshot)->files() : impl_->values.pin([] {});
  RevisionFinder finder = impl_->finder(static_cast<const Snapshot*>(snapshot));
  const std::optional<std::string_view> row = finder.find(key, *files);
  if (!row) return base::NoWait::refused() ? base::NoWait::error() : get(key, value, snapshot);
  if (const std::optional<Reference> reference = parse_reference(*row)) {
    const Status read = read_full_value(impl_->values, *files, *reference, value);
    if (!read.ok()) return impl_->reporter.check_read(read);
  } else {
    value->assign(*row);
  }
  return true;
}

std::unique_ptr<EngineIterator> LevelDbEngine::iterate(const EngineSnapshot* snapshot) const {
  return impl_->iterate(snapshot, Iterator::ReadMode::kValues);
}

std::unique_ptr<EngineIterator> LevelDbEngine::iterate_outlines(const EngineSnapshot* snapshot) const {
  return impl_->iterate(snapshot, Iterator::ReadMode::kOutlines);
}

std::shared_ptr<const EngineSnapshot> LevelDbEngine::snapshot() const {
  return std::make_shared<const Snapshot>(impl_->db, impl_->values, impl_->rewritten.epoch);
}

Status LevelDbEngine::write(const Changes& changes, bool /*sync*/) {
  if (!impl_->failure.ok()) return impl_->failure;
  impl_->failure = impl_->reporter.check_write(write_changes(changes));
  if (!impl_->failure.ok()) return impl_->failure;
  // In bulk mode the newest rows are only in the memtable, which a reopen would lose.
  if (!impl_->env.lacks_log()) impl_->failure = impl_->reporter.check_write(maintain());
  return impl_->failure;
}

// Upkeep that LevelDB does not do by itself, after a logged write.
Status LevelDbEngine::maintain() {
  // Left alone, LevelDB collects tens of megabytes of new revisions, merges them all at once and deletes the inputs only at the
  // end. On a nearly full disk that fails and stops all writes. So they are merged there one write buffer at a time, as long as
  // the buffer and the one table that it overlaps fit.
  const uint64_t buffer_bytes = impl_->options.write_buffer_bytes;
  if (impl_->unmerged_bytes >= buffer_bytes) {
    const uint64_t needed = std::exchange(impl_->unmerged_bytes, 0) + kTableBytes;
    const Result<uint64_t> available = impl_->disk.free_bytes(impl_->dir);
    if (available.ok() && *available < kCrowdedDiskBytes && *available >= needed) merge_newest_revisions();
  }
  // The rows of long values are short, so one log could hold the only keys of gigabytes. Salvage can replace a lost log only
  // while the Raft log has its writes.
  if (impl_->long_bytes >= kLongBytesPerLogMax) {
    impl_->long_bytes = 0;
    if (Status begun = begin_log(/*is_unlogged=*/false); !begun.ok()) return begun;
  }
  const LevelDbEnv::ManifestSize manifest = impl_->env.manifest_size();
  if (manifest.now < manifest.initial + std::max(manifest.initial, impl_->options.manifest_growth_bytes)) return {};
  impl_->env.set_read_patience({});  // Readers wait until the merge has ended, and the reopened database repeats it.
  const leveldb::Status reopened = impl_->db.reopen_if_idle();
  impl_->env.set_read_patience(impl_->options.merge_patience);
  return write_error(reopened);
}

Status LevelDbEngine::write_changes(const Changes& changes) {
  ValueFiles& values = impl_->values;
  if (impl_->write_buffers == nullptr) impl_->write_buffers = std::make_unique<Impl::WriteBuffers>();
  auto& [rows, batch] = *impl_->write_buffers;
  sort_changes(changes, rows);
  batch.Clear();
  bool has_long = false, seals = false;
  std::string before;
  impl_->track_revisions(rows, batch);
  RevisionFinder revisions = impl_->finder(nullptr);
  for (const Change& change : rows) {
    if (change.key == kSealKey) {
      batch.Put(to_slice(kSealKey), to_slice(change.value));
      seals = true;
      continue;
    }
    VERIFY(!change.key.starts_with(kLedgerByte));
    if (values.may_have(change.key) && !revisions.is_inline(change.key)) {
      const leveldb::Status found = impl_->db.get(change.key, &before);
      if (!found.ok() && !found.IsNotFound()) return impl_->reporter.check_read(from_leveldb(found));
      const std::optional<Reference> old = found.ok() ? parse_reference(before) : std::nullopt;
      if (old) values.release(change.key, old->location);
    }
    if (change.is_erase) {
      batch.Delete(to_slice(change.key));
      continue;
    }
    const LongPart part = change.value.size() >= impl_->options.long_value_bytes ? find_long_part(change.value) : LongPart();
    if (part.bytes < impl_->options.long_value_bytes) {
      put_inline(change.key, change.value, batch);
      continue;
    }
    const Result<ValueLocation> location =
        values.add(ValueFiles::Source::kNew, change.key, change.value.substr(part.begin, part.bytes));
    if (!location.ok()) return location.status();
    has_long = true;
    impl_->long_bytes += part.bytes;
    std::string rest(change.value.substr(0, part.begin));
    rest += change.value.substr(part.begin + part.bytes);
    batch.Put(to_slice(change.key), encode_reference({*location, part.begin, rest}));
  }
  if (std::exchange(impl_->is_sealed, seals) && !seals) batch.Delete(to_slice(kSealKey));
  if (std::exchange(impl_->is_unfinished, false)) batch.Delete(to_slice(kUnfinishedKey));
  impl_->ahead_buffers.reset();
  if (has_long) {
    if (Status done = values.sync(); !done.ok()) return done;
  }
  const Status done = commit(batch);
  if (batch.ApproximateSize() > kBatchKeptBytes) impl_->write_buffers.reset();
  return done;
}

Status LevelDbEngine::write_ahead(const Changes& changes) {
  impl_->env.let_go();
  if (impl_->ahead_buffers == nullptr) impl_->ahead_buffers = std::make_unique<Impl::WriteBuffers>();
  auto& [rows, batch] = *impl_->ahead_buffers;
  rows.clear();
  changes.for_each([&](std::string_view key, std::string_view value, bool is_erase) {
    VERIFY(!is_erase && !key.starts_with(kLedgerByte) && (rows.empty() || rows.back().key < key));
    rows.push_back({key, value, is_erase});
  });
  if (rows.empty()) return {};
  leveldb::WriteBatch mark;
  impl_->track_revisions({rows.front(), rows.back()}, mark);
  if (!std::exchange(impl_->is_unfinished, true)) mark.Put(to_slice(kUnfinishedKey), to_slice(rows.front().key));
  if (!is_empty(mark)) {
    if (Status done = synced_write(mark); !done.ok()) return done;
  }
  if (!std::exchange(impl_->is_writing_ahead, true)) {
    // These rows can be recreated, so they skip the log and are flushed to tables before the next write. With the upper levels
    // cleared, those tables go straight to a deeper level.
    impl_->env.leave_logs_out(true);
    merge_newest_revisions();
  }
  batch.Clear();
  // In descending order: inserting at the front of a run takes a third of the steps in LevelDB's skip list.
  for (auto row = rows.rbegin(); row != rows.rend(); ++row) put_inline(row->key, row->value, batch);
  return write_error(impl_->db.write(batch, /*sync=*/false));
}

// Every commit writes new revisions and rows of the later buckets, so each level can have one table that spans the end of the
// revisions and therefore overlaps all future ones. This merges those tables into the deepest level.
void LevelDbEngine::merge_newest_revisions() {
  const std::string end = bucket_end(Bucket::kKey);
  impl_->db.compact_range(end, end);
}

Status LevelDbEngine::end_write_ahead() {
  return std::exchange(impl_->is_writing_ahead, false) ? begin_log(/*is_unlogged=*/false) : Status();
}

Status LevelDbEngine::synced_write(leveldb::WriteBatch& batch) {
  impl_->env.let_go();
  if (Status done = end_write_ahead(); !done.ok()) return done;
  // Always synced: recovery can tell a torn record from corruption only if at most the last record is unsynced.
  const leveldb::Status written = impl_->db.write(batch, /*sync=*/true);
  impl_->unmerged_bytes += batch.ApproximateSize();
  (void)impl_->env.remove_left_over();
  return write_error(written);
}

// Once a background compaction has found corruption or an unreadable block, all writes fail. That is damage, and is reported.
Status LevelDbEngine::write_error(const leveldb::Status& status) const {
  if (status.ok()) return {};
  if (status.IsCorruption())
    return impl_->reporter.check_write(locate_corrupt_table(impl_->disk, impl_->env.background_reads(), status));
  const Status error = from_leveldb(status), read = impl_->env.failed_read();
  return may_pass(error) && !read.ok() ? impl_->reporter.check_read(read) : impl_->reporter.check_write(error);
}

// Writes the batch together with the ledger's changes, then recycles or deletes unused value files.
Status LevelDbEngine::commit(leveldb::WriteBatch& batch) {
  if (!impl_->failure.ok()) return impl_->failure;
  ValueFiles& values = impl_->values;
  values.for_each_change([&batch](std::string_view key, std::string_view row, bool is_erase) {
    if (is_erase) {
      batch.Delete(to_slice(key));
    } else {
      batch.Put(to_slice(key), to_slice(row));
    }
  });
  impl_->failure = synced_write(batch);
  if (!impl_->failure.ok()) return impl_->failure;
  values.committed();
  return values.reuse_or_remove();
}

Result<bool> LevelDbEngine::collect_value_garbage(GcLevel level) {
  if (!impl_->failure.ok()) return impl_->failure;
  ValueFiles& values = impl_->values;
  impl_->lacks_room = false;
  if (Status done = values.reuse_or_remove(); !done.ok()) return done;
  if (level != GcLevel::kBusy) {
    const Result<bool> removed = level == GcLevel::kFull ? values.remove_spare() : values.shrink_spare();
    if (!removed.ok() || *removed) return removed;
  }
  std::optional<ValueMover>& mover = impl_->mover;
  if (mover && !values.has(mover->file())) mover.reset();  // the file's last value was erased meanwhile
  if (!mover) {
    const uint64_t file_bytes = impl_->options.value_file_bytes;
    const auto [dead_max, live_divisor] = level == GcLevel::kBusy   ? std::pair(file_bytes, 1)
                                          : level == GcLevel::kIdle ? std::pair(file_bytes / 16, 4)
                                                                    : std::pair(file_bytes / 64, 16);
    const std::optional<uint32_t> file = values.choose_gc_victim(dead_max, live_divisor);
    if (!file) return false;
    mover.emplace(impl_->db, values, *file);
  }
  const Result<bool> moved = run_gc_step();
  return moved.ok() ? moved : impl_->reporter.check_write(moved.status());
}

Result<bool> LevelDbEngine::run_gc_step() {
  leveldb::WriteBatch batch;
  const uint32_t file = impl_->mover->file();
  const Result<bool> more = copy_step(batch);
  if (!more.ok()) {
    // No row has changed, so the ledger must not change either.
    impl_->values.roll_back();
    impl_->mover.reset();
    if (impl_->values.is_passed_over(file)) return true;
    if (more.status().code() != Code::kResourceExhausted) return more;
    impl_->lacks_room = true;
    if (!std::exchange(impl_->logged_disk_full, true)) {
      base::log::warn("no disk space to move values; their space will be reclaimed later",
                      {{"error", more.status()}, base::log::shown()});
    }
    return false;
  }
  if (std::exchange(impl_->logged_disk_full, false)) base::log::notice("there is disk space to move values again");
  if (*more && is_empty(batch)) return true;
  if (!*more) {
    impl_->values.drop(impl_->mover->file());
    impl_->mover.reset();
  }
  if (Status done = commit(batch); !done.ok()) return done;
  return true;
}

// The mover's next step, with the copies made durable.
Result<bool> LevelDbEngine::copy_step(leveldb::WriteBatch& batch) {
  ValueFiles& values = impl_->values;
  ValueMover& mover = *impl_->mover;
  const uint64_t bytes_max = std::max<uint64_t>(impl_->options.value_file_bytes / kGcStepsPerFile, 1);
  // Live values take twice their space until the whole file is moved.
  const Result<uint64_t> available = impl_->disk.free_bytes(impl_->dir);
  if (available.ok() && *available < values.live_bytes_of(mover.file()) + bytes_max) {
    return Status(Code::kResourceExhausted, "the disk is nearly full");
  }
  const Result<bool> more = mover.copy_step(impl_->options.value_gc_step_records, bytes_max, batch);
  if (!more.ok() && mover.has_failed_to_read()) {
    (void)impl_->reporter.check_read(more.status());
    values.pass_over(mover.file());
  }
  if (!more.ok()) return more;
  if (Status synced = values.sync(); !synced.ok()) return synced;
  return more;
}

bool LevelDbEngine::lacks_room_for_values() const { return impl_->lacks_room; }

void LevelDbEngine::mark_value_garbage() { impl_->values.mark_garbage(); }

bool LevelDbEngine::has_old_readers() const { return impl_->db.has_old_readers() || impl_->values.has_old_readers(); }

Status LevelDbEngine::remove_old_files() {
  if (!impl_->failure.ok()) return impl_->failure;
  impl_->env.let_go();
  impl_->db.compact_range("", "");  // LevelDB looks for files to delete only after a flush or a merge.
  while (impl_->env.remove_left_over()) {
  }
  const Status removed = impl_->values.remove_unused_bytes();
  return removed.ok() ? impl_->disk.sync_dir(impl_->dir) : removed;
}

std::vector<std::string> LevelDbEngine::check_value_files() { return impl_->values.check_records(); }

Status LevelDbEngine::check_value_files_exist() const {
  const ValueFiles::SetPointer files = impl_->values.pin([] {});
  for (const auto& [number, held] : *files) {
    const Result<io::FileInfo> info = impl_->disk.stat(io::join(impl_->dir, value_file_name(number)));
    if (!info.ok()) return info.status();
  }
  return {};
}

void LevelDbEngine::report_damage(const Status& damage) const { (void)impl_->reporter.check_read(damage, Evidence::kWrongRow); }

void LevelDbEngine::set_damage_handler(DamageHandler handler) { impl_->reporter.handler = std::move(handler); }

// Flushes the memtable, so that later writes go to a new log.
Status LevelDbEngine::begin_log(bool is_unlogged) {
  impl_->env.let_go();
  impl_->env.leave_logs_out(is_unlogged);
  impl_->db.compact_range("", "");
  if (is_unlogged || !impl_->env.lacks_log()) return {};
  if (!impl_->env.log_error().ok()) return impl_->env.log_error();
  Status status = check_background_error();
  return status.ok() ? Status(Code::kInternal, "leveldb: cannot start a new log") : status;
}

Status LevelDbEngine::begin_bulk() {
  if (Status done = end_write_ahead(); !done.ok()) return done;
  impl_->values.hold_files(true);
  if (Status done = begin_log(/*is_unlogged=*/true); !done.ok()) return done;
  return check_background_error();
}

Status LevelDbEngine::end_bulk() {
  if (Status done = begin_log(/*is_unlogged=*/false); !done.ok()) return done;
  if (Status done = check_background_error(); !done.ok()) return done;
  impl_->values.hold_files(false);
  return impl_->values.reuse_or_remove();
}

// CompactRange returns no status, but the next write reports its error. So this erases a key that has no row.
Status LevelDbEngine::check_background_error() {
  const Result<std::string> unused = unused_key("");
  if (!unused.ok()) return unused.status();
  WriteBatch mark;
  mark.erase(*unused);
  return write(mark, true);
}

uint64_t LevelDbEngine::size_bytes() const { return impl_->env.size_bytes() + impl_->values.size_bytes(); }

uint64_t LevelDbEngine::apart_bytes() const { return impl_->values.size_bytes(); }

uint64_t LevelDbEngine::range_bytes(std::string_view begin, std::string_view limit) const {
  return impl_->db.range_bytes(begin, limit);
}

Status LevelDbEngine::compact(std::string_view begin, std::string_view limit) {
  const Status compacted = compact_tables(begin, limit);
  return compacted.ok() && has_replaced_revisions() ? clear_rewritten_mark() : compacted;
}

bool LevelDbEngine::has_replaced_revisions() const { return impl_->rewritten.revision > 0; }

// The tables decide, not the ranges that were compacted: LevelDB may move an old copy deeper while a newer one is on its way.
// REQUIRES: the memtable was flushed. If that failed, so does the write.
Status LevelDbEngine::clear_rewritten_mark() {
  // The stored mark may be the higher one; see track_revisions().
  const uint64_t stored = impl_->has_rewritten_row ? 0 : main_of(impl_->last_revision);
  if (impl_->tables.overlap_up_to(std::max(impl_->rewritten.revision.load(), stored))) return {};
  leveldb::WriteBatch batch;
  impl_->put_rewritten_to(0, batch);
  if (Status done = commit(batch); !done.ok()) return done;
  ++impl_->rewritten.epoch;
  impl_->rewritten.revision = 0;
  impl_->has_rewritten_row = true;
  return {};
}

// LevelDB compacts a range from level to level, but rewrites the deepest level only where something merges into it. To reclaim
// erased rows there, this flushes the memtable and then deletes an unused key at each end of the range. The table with these
// two markers overlaps the whole range on its way down.
Status LevelDbEngine::compact_tables(std::string_view begin, std::string_view limit) {
  impl_->env.let_go();
  impl_->db.compact_range("", "");
  limit = std::min(limit, std::string_view(&kLedgerByte, 1));
  if (begin >= limit) return {};
  const Result<std::string> first = unused_key(std::string(begin)), last = unused_key(last_before(begin, limit));
  if (!first.ok()) return first.status();
  if (!last.ok()) return last.status();
  leveldb::WriteBatch marks;  // not through write(), which would erase the seal
  marks.Delete(to_slice(*first));
  marks.Delete(to_slice(*last));
  if (Status done = commit(marks); !done.ok()) return done;
  impl_->db.compact_range(begin, limit);
  // LevelDB notes the deepest level first, and may then move a table below it. Otherwise this finds nothing to merge.
  impl_->db.compact_range(begin, limit);
  impl_->db.retire_readers();
  return {};
}

// The first key from `key` on, extended by zero bytes, that has no row.
Result<std::string> LevelDbEngine::unused_key(std::string key) const {
  std::string value;
  for (;; key += '\0') {
    const Result<bool> found = get(key, &value);
    if (!found.ok()) return found.status();
    if (!*found) return key;
  }
}

}  // namespace storage
