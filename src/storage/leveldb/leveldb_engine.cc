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

#include "base/bytes.h"
#include "base/log.h"
#include "base/verify.h"
#include "storage/damage.h"
#include "storage/keyspace.h"
#include "storage/leveldb/key_order.h"
#include "storage/leveldb/leveldb_env.h"
#include "storage/leveldb/leveldb_handle.h"
#include "storage/leveldb/leveldb_log.h"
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
// Its value is the first key of a write_ahead() whose write() has not come yet.
constexpr std::string_view kUnfinishedKey = "\xffunfinished";
constexpr size_t kMarkTailBytes = 32;         // of the marker key at the end of a range that compact() rewrites
constexpr size_t kMoveParts = 16;             // one GC step moves this fraction of a value file
constexpr uint64_t kRunRows = 8;              // this many adjacent hits count as a run
constexpr size_t kBatchKeptBytes = 1u << 20;  // a batch up to this size keeps its memory for the next write
constexpr size_t kTablesTried = 2;            // recently read tables that are searched for a run
constexpr size_t kTableBytes = 2u << 20;      // LevelDB's max_file_size

std::function<void(LevelDbOptions&)> g_adjust_options;

// A store records its format in the name of its comparator, whose order is always bytewise. LevelDB refuses an unknown name and
// prints it. Format 1 keeps all values in the rows.
constexpr const char* kFormat2 = "[the store has format 2: it needs the version of etcd that wrote it, or a later one]";

class RowOrder final : public leveldb::Comparator {
 public:
  // `found` is the name in the existing manifest. New manifests get the current format's name.
  RowOrder(const LevelDbEnv& env, std::string found) : env_(env), found_(std::move(found)) {}
  const char* Name() const override { return found_.empty() || env_.has_manifest() ? kFormat2 : found_.c_str(); }
  int Compare(const leveldb::Slice& a, const leveldb::Slice& b) const override { return compare_keys(to_view(a), to_view(b)); }
  void FindShortestSeparator(std::string* start, const leveldb::Slice& limit) const override {
    bytes_->FindShortestSeparator(start, limit);
  }
  void FindShortSuccessor(std::string* key) const override { bytes_->FindShortSuccessor(key); }

 private:
  const LevelDbEnv& env_;
  const std::string found_;
  const leveldb::Comparator* const bytes_ = leveldb::BytewiseComparator();
};

// The main revision of a row of Bucket::kKey; 0 if the key is too short.
uint64_t main_of(std::string_view key) { return key.size() < 9 ? 0 : base::load_be64(key.data() + 1); }

bool is_revision_key(std::string_view key) { return key.starts_with(static_cast<char>(Bucket::kKey)); }

// Finds the table that `status` is about, which LevelDB does not name.
Status name_damage(io::Disk& disk, const std::vector<std::string>& paths, const leveldb::Status& status) {
  for (const std::string& path : paths) {
    if (!path.ends_with(".ldb")) continue;
    const Status checked = check_table(disk, path).status();
    if (checked.code() == Code::kDataLoss) return leveldb_data_loss(std::string(checked.text()));
  }
  return from_leveldb(status);
}

// Shows results to the damage handler on their way to the caller.
struct DamageReporter {
  Status read(Status result) const {
    if (!result.ok() && handler && is_unreadable(result)) handler(result);
    return result;
  }
  Status written(Status result) const {
    if (!result.ok() && handler && is_damage(result)) handler(result);
    return result;
  }
  std::function<void(const Status&)> handler;
};

class Snapshot final : public EngineSnapshot {
 public:
  // All revisions below `complete_below` were written before this call.
  Snapshot(const LevelDbHandle& db, const ValueFiles& values, uint64_t complete_below)
      : complete_below_(complete_below), files_(values.pin([this, &db] { rows_.emplace(db); })) {}
  const LevelDbView& rows() const { return *rows_; }
  const ValueFiles::SetPointer& files() const { return files_; }
  uint64_t complete_below() const { return complete_below_; }

 private:
  const uint64_t complete_below_;
  std::optional<LevelDbView> rows_;
  const ValueFiles::SetPointer files_;
};

// False if `row` refers to a value file that is not in `files`.
bool is_readable_with(const ValueFiles::Set& files, std::string_view row) {
  const std::optional<Reference> reference = parse_reference(row);
  return !reference || reference->place.bytes == 0 || files.contains(reference->place.file);
}

// REQUIRES: room for reference.value_bytes().
Status read_whole(const ValueFiles& values, const ValueFiles::Set& files, const Reference& reference, char* value) {
  char* const part = reference.lay_out(value);
  return reference.place.bytes == 0 ? Status() : values.read(files, reference.place, part);
}
Status read_whole(const ValueFiles& values, const ValueFiles::Set& files, const Reference& reference, std::string* value) {
  value->resize(reference.value_bytes());
  return read_whole(values, files, reference, value->data());
}

// The changes sorted by key, one per key.
struct Change {
  std::string_view key, value;
  bool is_erase;
};
void put_in_order(const Changes& changes, std::vector<Change>& rows) {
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

void put_short(std::string_view key, std::string_view value, leveldb::WriteBatch& batch) {
  const std::string hidden = looks_like_reference(value) ? encode_reference({{}, 0, value}) : "";
  batch.Put(to_slice(key), to_slice(hidden.empty() ? value : hidden));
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

class Iterator final : public EngineIterator {
 public:
  enum class What : uint8_t { kValues, kOutlines };

  // `files` belongs to the same moment as `rows`.
  Iterator(std::unique_ptr<leveldb::Iterator> rows, io::Disk& disk, const ValueFiles& values, ValueFiles::SetPointer files,
           What what, const std::atomic<uint64_t>& rewritten_to, const DamageReporter& reporter)
      : disk_(disk),
        reporter_(reporter),
        values_(values),
        files_(std::move(files)),
        what_(what),
        it_(std::move(rows)),
        rewritten_to_(rewritten_to) {}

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
    return is_whole_ ? std::string_view(whole_) : reference_->rest;
  }
  size_t value_bytes() const override { return reference_ ? reference_->value_bytes() : row_.size(); }
  uint32_t extend_crc(uint32_t crc) const override {
    return reference_ ? reference_->extend_crc(crc) : EngineIterator::extend_crc(crc);
  }
  Status copy_value(char* to) const override {
    if (reference_ && !is_whole_) return reporter_.read(read_whole(values_, *files_, *reference_, to));
    return EngineIterator::copy_value(to);
  }
  bool find(std::string_view key) override {
    const bool has_one_copy = main_of(key) > rewritten_to_.load(std::memory_order_relaxed);
    if (!has_one_copy) table_.reset();
    if (table_ != nullptr && !table_->find(key)) {
      table_.reset();
      patience_ = found_ >= kRunRows ? 1 : 2 * patience_;
      found_ = 0;
    }
    // An old copy of the row may refer to a file that GC has moved the value out of.
    if (table_ != nullptr) {
      const std::string_view row = table_->value();
      if (!looks_like_reference(row) || is_readable_with(*files_, row)) {
        ++found_;
        valid_ = false;  // LevelDB's iterator is at another row
        return take(row);
      }
    }
    const uint64_t reads = LevelDbEnv::reads();
    if (!EngineIterator::find(key)) return false;
    if (table_ == nullptr && ++found_ >= patience_ && LevelDbEnv::reads() != reads && has_one_copy) open_table(key);
    return true;
  }
  size_t copy_next(std::span<const KnownRow> rows) override {
    if (table_ == nullptr || main_of(rows.front().key) <= rewritten_to_.load(std::memory_order_relaxed)) return 0;
    const size_t copied = table_->copy(rows);
    found_ += copied;
    return copied;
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
    if (!valid_ || LevelDbEnv::reads() != reads) {
      if (const leveldb::Status status = it_->status(); !status.ok()) {
        valid_ = false;  // LevelDB would skip the corrupt block
        damage_ = reporter_.read(status.IsCorruption() ? name_damage(disk_, LevelDbEnv::recent_files(), status)
                                                       : from_leveldb(status));
      }
    }
    if (!valid_) return;
    key_ = to_view(it_->key());
    valid_ = !key_.starts_with(kLedgerByte);
    if (valid_) valid_ = take(to_view(it_->value()));
  }

  bool take(std::string_view row) {
    row_ = row;
    if (!damage_.ok()) damage_ = {};
    reference_ = looks_like_reference(row) ? parse_reference(row) : std::nullopt;
    is_whole_ = reference_ && (what_ == What::kValues || reference_->rest.empty());
    if (is_whole_) damage_ = reporter_.read(read_whole(values_, *files_, *reference_, &whole_));
    return damage_.ok();
  }

  // LevelDB has just read the row of `key`: the next ones are likely to follow it in its table.
  void open_table(std::string_view key) {
    found_ = 0;
    std::vector<std::string> paths = LevelDbEnv::recent_files();
    paths.resize(std::min(paths.size(), kTablesTried));
    for (const std::string& path : paths) {
      table_ = path.ends_with(".ldb") ? LevelDbRows::open(disk_, path) : nullptr;
      if (table_ != nullptr && table_->find(key)) return;
    }
    table_.reset();
    patience_ *= 2;
  }

  io::Disk& disk_;
  const DamageReporter& reporter_;
  const ValueFiles& values_;
  ValueFiles::SetPointer files_;
  const What what_;
  std::unique_ptr<leveldb::Iterator> it_;
  bool valid_ = false;
  std::string_view key_, row_;          // the current row
  std::optional<Reference> reference_;  // of the row
  bool is_whole_ = false;               // whole_ is its value
  std::string whole_;
  Status damage_;

  // State of find().
  const std::atomic<uint64_t>& rewritten_to_;
  std::unique_ptr<LevelDbRows> table_;  // null: rows are looked up through LevelDB
  uint64_t found_ = 0;                  // rows found since table_ last changed
  uint64_t patience_ = kRunRows;        // rows to find through LevelDB before opening a table
};

}  // namespace

struct LevelDbEngine::Parts {
  Parts(io::Disk& given_disk, const std::string& given_dir, std::string order_found, const LevelDbOptions& given_options)
      : disk(given_disk),
        dir(given_dir),
        options(given_options),
        env(disk),
        order(env, std::move(order_found)),
        values(disk, dir, options),
        db(env, dir) {}

  std::unique_ptr<EngineIterator> iterate(const EngineSnapshot* at, Iterator::What what) const {
    const auto* const snapshot = static_cast<const Snapshot*>(at);
    std::unique_ptr<leveldb::Iterator> rows = snapshot != nullptr ? snapshot->rows().iterate() : nullptr;
    ValueFiles::SetPointer files = snapshot != nullptr ? snapshot->files() : values.pin([&] { rows = db.iterate(); });
    return std::make_unique<Iterator>(std::move(rows), disk, values, std::move(files), what, rewritten_to, reporter);
  }
  // A revision that predates the snapshot and was never rewritten is the same now as it was then. Reading it from the current
  // state uses the Bloom filters and the block cache, which a view cannot.
  leveldb::Status get(const Snapshot& snapshot, std::string_view key, std::string* row) const {
    const uint64_t main = is_revision_key(key) ? main_of(key) : 0;
    const bool is_found = main > rewritten_to && main < snapshot.complete_below() && db.get(key, row).ok();
    // rewritten_to is raised before the write that rewrites a row, so it is checked again after the read.
    if (is_found && main > rewritten_to && is_readable_with(*snapshot.files(), *row)) return leveldb::Status::OK();
    return snapshot.rows().get(key, row);
  }
  // Revisions are normally written once, in ascending order, so any table that has one has the right copy. A received snapshot
  // or a tool can replace existing revisions; this records up to which revision that happened.
  void note_revisions(const std::vector<Change>& changes, leveldb::WriteBatch& batch) {
    // Only a snapshot erases the last revision. Its key may be reused while some tables still hold the old row.
    const auto end = std::lower_bound(changes.begin(), changes.end(), last_revision,
                                      [](const Change& change, const std::string& key) { return change.key < key; });
    if (end != changes.end() && end->is_erase && end->key == last_revision) note_copies(main_of(last_revision), batch);
    const auto is_revision = [](const Change& change) { return !change.is_erase && is_revision_key(change.key); };
    const auto first = std::find_if(changes.begin(), changes.end(), is_revision);
    if (first == changes.end()) return;
    if (first->key <= last_revision) note_copies(main_of(last_revision), batch);
    if (!knows_copies) put_copies(batch);
    const auto last = std::find_if(changes.rbegin(), changes.rend(), is_revision);
    last_revision = std::max(last_revision, std::string(last->key));
  }
  void note_copies(uint64_t to, leveldb::WriteBatch& batch) {
    if (to <= rewritten_to) return;
    rewritten_to = to;
    put_copies(batch);
  }
  void put_copies(leveldb::WriteBatch& batch) {
    std::string value;
    base::append_be64(value, rewritten_to);
    batch.Put(to_slice(kRewrittenKey), value);
    knows_copies = true;
  }

  io::Disk& disk;
  const std::string dir;
  const LevelDbOptions options;
  // LevelDB uses these, so they are declared before `db`.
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
  uint64_t unmerged_bytes = 0;      // written since maintain() last looked at the free space
  bool lacks_room = false;          // GC found the disk full and has logged it
  bool is_sealed = false;           // see seal.h
  bool is_unfinished = false;       // the row kUnfinishedKey exists
  bool goes_ahead = false;          // between write_ahead() and the next write
  struct Work {
    std::vector<Change> rows;
    leveldb::WriteBatch batch;
  };
  // Buffers of write() and write_ahead(), reused from call to call.
  std::unique_ptr<Work> work, ahead;
  std::string last_revision;
  std::atomic<uint64_t> rewritten_to = 0;
  std::atomic<uint64_t> complete_below = 0;  // all lower revisions are written; set after each write
  bool knows_copies = false;                 // the row kRewrittenKey exists
};

void set_leveldb_options_for_test(std::function<void(LevelDbOptions&)> adjust) { g_adjust_options = std::move(adjust); }

LevelDbEngine::LevelDbEngine(std::unique_ptr<Parts> parts) : parts_(std::move(parts)) {}
LevelDbEngine::~LevelDbEngine() {
  parts_->env.let_go();
  parts_->db.close();
  while (parts_->env.remove_left_over()) {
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
                                                           const LevelDbOptions& asked) {
  if (Status done = io::make_dirs(disk, dir); !done.ok()) return done;
  Result<LevelDbFiles> found = check_locked(disk, dir);
  if (!found.ok()) return found.status();
  if (!found->order.empty() && found->order != leveldb::BytewiseComparator()->Name() && found->order != kFormat2) {
    return Status(Code::kFailedPrecondition, "cannot open the store " + dir + " with this version of etcd: " + found->order);
  }

  LevelDbOptions given = asked;
  if (g_adjust_options) g_adjust_options(given);
  auto parts = std::make_unique<Parts>(disk, dir, std::move(found->order), given);
  parts->env.add_size(static_cast<int64_t>(found->bytes));
  leveldb::Logger* log = nullptr;
  (void)parts->env.NewLogger({}, &log);  // Cannot fail.
  parts->log.reset(log);
  parts->cache.reset(leveldb::NewLRUCache(given.block_cache_bytes));
  parts->filter.reset(leveldb::NewBloomFilterPolicy(kBloomBitsPerKey));
  leveldb::Options options;
  options.env = &parts->env;
  options.create_if_missing = true;
  options.paranoid_checks = true;
  options.info_log = parts->log.get();
  options.block_cache = parts->cache.get();
  options.filter_policy = parts->filter.get();
  options.write_buffer_size = given.write_buffer_bytes;
  options.max_file_size = kTableBytes;
  options.comparator = &parts->order;
  options.max_open_files = given.open_files_max - given.open_files_max / 4;
  options.compression = given.snappy ? leveldb::kSnappyCompression : leveldb::kNoCompression;
  parts->env.hold_back();
  if (const leveldb::Status opened = parts->db.open(options); !opened.ok()) return from_leveldb(opened);
  std::unique_ptr<LevelDbEngine> engine(new LevelDbEngine(std::move(parts)));
  if (Status rewritten = engine->rewrite_split_keys(found->split_keys); !rewritten.ok()) return rewritten;
  if (Status loaded = engine->load_ledger(); !loaded.ok()) return loaded;
  return engine;
}

// Writes the current state of each key again. The new version hides both halves of the split, and a compaction that brings it
// to their level takes both tables, since both overlap it. Compactions are held back until this write is durable.
Status LevelDbEngine::rewrite_split_keys(const std::vector<std::string>& keys) {
  if (keys.empty()) return {};
  VERIFY(parts_->env.holds_back());
  leveldb::WriteBatch batch;
  std::string row;
  for (const std::string& key : keys) {
    const leveldb::Status found = parts_->db.get(key, &row);
    if (!found.ok() && !found.IsNotFound()) return from_leveldb(found);
    found.ok() ? batch.Put(key, row) : batch.Delete(key);
  }
  return from_leveldb(parts_->db.write(batch, /*sync=*/true));
}

Status LevelDbEngine::load_ledger() {
  const std::unique_ptr<leveldb::Iterator> row = parts_->db.iterate();
  std::string unfinished;
  for (row->Seek(leveldb::Slice(&kLedgerByte, 1)); row->Valid(); row->Next()) {
    if (to_view(row->key()) == kSealKey) {
      parts_->is_sealed = true;
    } else if (to_view(row->key()) == kRewrittenKey) {
      parts_->rewritten_to = row->value().size() == 8 ? base::load_be64(row->value().data()) : UINT64_MAX;
      parts_->knows_copies = true;
    } else if (to_view(row->key()) == kUnfinishedKey) {
      unfinished = row->value().ToString();
    } else if (Status done = parts_->values.load(to_view(row->key()), to_view(row->value())); !done.ok()) {
      return done;
    }
  }
  if (!row->status().ok()) return from_leveldb(row->status());
  if (!unfinished.empty()) {
    if (Status done = erase_unfinished(unfinished); !done.ok()) return done;
  }
  const std::unique_ptr<leveldb::Iterator> last = parts_->db.iterate();
  last->Seek(bucket_end(Bucket::kKey));
  last->Valid() ? last->Prev() : last->SeekToLast();
  if (last->Valid()) parts_->last_revision = last->key().ToString();
  // Earlier releases did not record which revisions were rewritten.
  const bool has_revisions = last->Valid() && last->key()[0] == static_cast<char>(Bucket::kKey);
  if (has_revisions && !parts_->knows_copies) parts_->rewritten_to = main_of(parts_->last_revision);
  if (!last->status().ok()) return from_leveldb(last->status());
  return parts_->values.open([this](uint32_t file) { return verify_live_values(parts_->db, parts_->values, file); });
}

// Erases the rows of a write_ahead() whose write() never came.
Status LevelDbEngine::erase_unfinished(const std::string& first) {
  leveldb::WriteBatch batch;
  uint64_t last = main_of(first);
  const std::unique_ptr<leveldb::Iterator> row = parts_->db.iterate();
  for (row->Seek(first); row->Valid() && row->key()[0] == first[0]; row->Next()) {
    last = main_of(to_view(row->key()));
    batch.Delete(row->key());
    if (batch.ApproximateSize() < parts_->options.rollback_batch_bytes) continue;
    if (Status done = synced_write(batch); !done.ok()) return done;
    batch.Clear();
  }
  if (!row->status().ok()) return from_leveldb(row->status());
  batch.Delete(to_slice(kUnfinishedKey));
  parts_->note_copies(last, batch);  // These keys will be reused while some tables still hold the old rows.
  return synced_write(batch);
}

Result<bool> LevelDbEngine::get(std::string_view key, std::string* value, const EngineSnapshot* snapshot) const {
  for (std::optional<uint32_t> gone;;) {
    const leveldb::Status found =
        snapshot != nullptr ? parts_->get(*static_cast<const Snapshot*>(snapshot), key, value) : parts_->db.get(key, value);
    if (found.IsNotFound()) return false;
    if (!found.ok()) return parts_->reporter.read(from_leveldb(found));
    if (!looks_like_reference(*value)) return true;
    const std::string row = std::move(*value);
    const std::optional<Reference> reference = parse_reference(row);
    VERIFY(reference.has_value());
    const ValueFiles::SetPointer files =
        snapshot != nullptr ? static_cast<const Snapshot*>(snapshot)->files() : parts_->values.pin([] {});
    // GC may have moved the value and dropped its file since the row was read. Then read the row again.
    const uint32_t file = reference->place.file;
    if (snapshot == nullptr && reference->place.bytes > 0 && !files->contains(file) && gone != file) {
      gone = file;
      continue;
    }
    if (Status done = read_whole(parts_->values, *files, *reference, value); !done.ok()) return parts_->reporter.read(done);
    return true;
  }
}

std::unique_ptr<EngineIterator> LevelDbEngine::iterate(const EngineSnapshot* snapshot) const {
  return parts_->iterate(snapshot, Iterator::What::kValues);
}

std::unique_ptr<EngineIterator> LevelDbEngine::iterate_outlines(const EngineSnapshot* snapshot) const {
  return parts_->iterate(snapshot, Iterator::What::kOutlines);
}

std::shared_ptr<const EngineSnapshot> LevelDbEngine::snapshot() const {
  return std::make_shared<const Snapshot>(parts_->db, parts_->values, parts_->complete_below.load());
}

Status LevelDbEngine::write(const Changes& changes, bool /*sync*/) {
  if (!parts_->failure.ok()) return parts_->failure;
  parts_->failure = parts_->reporter.written(write_changes(changes));
  if (!parts_->failure.ok()) return parts_->failure;
  if (is_revision_key(parts_->last_revision)) parts_->complete_below = main_of(parts_->last_revision);
  // In bulk mode the newest rows are only in the memtable, which a reopen would lose.
  if (!parts_->env.lacks_log()) parts_->failure = parts_->reporter.written(maintain());
  return parts_->failure;
}

// Upkeep that LevelDB does not do by itself, after a logged write.
Status LevelDbEngine::maintain() {
  // Left alone, LevelDB collects tens of megabytes of new revisions, merges them all at once and deletes the inputs only at the
  // end. On a nearly full disk that fails and stops all writes. So they are merged there one write buffer at a time, as long as
  // the buffer and the one table that it overlaps fit.
  const uint64_t buffer_bytes = parts_->options.write_buffer_bytes;
  if (parts_->unmerged_bytes >= buffer_bytes) {
    const uint64_t needed = std::exchange(parts_->unmerged_bytes, 0) + kTableBytes;
    const Result<uint64_t> room = parts_->disk.free_bytes(parts_->dir);
    if (room.ok() && *room < kCrowdedDiskBytes && *room >= needed) merge_newest_revisions();
  }
  const LevelDbEnv::ManifestSize manifest = parts_->env.manifest_size();
  if (manifest.now < manifest.initial + std::max(manifest.initial, parts_->options.manifest_growth_bytes)) return {};
  return from_leveldb(parts_->db.reopen_if_idle());
}

Status LevelDbEngine::write_changes(const Changes& changes) {
  ValueFiles& values = parts_->values;
  if (parts_->work == nullptr) parts_->work = std::make_unique<Parts::Work>();
  auto& [rows, batch] = *parts_->work;
  put_in_order(changes, rows);
  batch.Clear();
  bool has_long = false, seals = false;
  std::string before;
  parts_->note_revisions(rows, batch);
  for (const Change& change : rows) {
    if (change.key == kSealKey) {
      batch.Put(to_slice(kSealKey), to_slice(change.value));
      seals = true;
      continue;
    }
    VERIFY(!change.key.starts_with(kLedgerByte));
    if (values.may_have(change.key)) {
      const leveldb::Status found = parts_->db.get(change.key, &before);
      if (!found.ok() && !found.IsNotFound()) return from_leveldb(found);
      const std::optional<Reference> old = found.ok() ? parse_reference(before) : std::nullopt;
      if (old) values.forget(change.key, old->place);
    }
    if (change.is_erase) {
      batch.Delete(to_slice(change.key));
      continue;
    }
    const LongPart part = change.value.size() >= parts_->options.long_value_bytes ? find_long_part(change.value) : LongPart();
    if (part.bytes < parts_->options.long_value_bytes) {
      put_short(change.key, change.value, batch);
      continue;
    }
    const Result<ValuePlace> place =
        values.add(ValueFiles::Source::kNew, change.key, change.value.substr(part.begin, part.bytes));
    if (!place.ok()) return place.status();
    has_long = true;
    std::string rest(change.value.substr(0, part.begin));
    rest += change.value.substr(part.begin + part.bytes);
    batch.Put(to_slice(change.key), encode_reference({*place, part.begin, rest}));
  }
  if (std::exchange(parts_->is_sealed, seals) && !seals) batch.Delete(to_slice(kSealKey));
  if (std::exchange(parts_->is_unfinished, false)) batch.Delete(to_slice(kUnfinishedKey));
  parts_->ahead.reset();
  if (has_long) {
    if (Status done = values.sync(); !done.ok()) return done;
  }
  const Status done = commit(batch);
  if (batch.ApproximateSize() > kBatchKeptBytes) parts_->work.reset();
  return done;
}

Status LevelDbEngine::write_ahead(const Changes& changes) {
  parts_->env.let_go();
  if (parts_->ahead == nullptr) parts_->ahead = std::make_unique<Parts::Work>();
  auto& [rows, batch] = *parts_->ahead;
  rows.clear();
  changes.for_each([&](std::string_view key, std::string_view value, bool is_erase) {
    VERIFY(!is_erase && !key.starts_with(kLedgerByte) && (rows.empty() || rows.back().key < key));
    rows.push_back({key, value, is_erase});
  });
  if (rows.empty()) return {};
  leveldb::WriteBatch mark;
  parts_->note_revisions({rows.front(), rows.back()}, mark);
  if (!std::exchange(parts_->is_unfinished, true)) mark.Put(to_slice(kUnfinishedKey), to_slice(rows.front().key));
  if (!is_empty(mark)) {
    if (Status done = synced_write(mark); !done.ok()) return done;
  }
  if (!std::exchange(parts_->goes_ahead, true)) {
    // These rows can be recreated, so they skip the log and are flushed to tables before the next write. With the upper levels
    // cleared, those tables go straight to a deeper level.
    parts_->env.leave_logs_out(true);
    merge_newest_revisions();
  }
  batch.Clear();
  // In descending order: inserting at the front of a run takes a third of the steps in LevelDB's skip list.
  for (auto row = rows.rbegin(); row != rows.rend(); ++row) put_short(row->key, row->value, batch);
  return parts_->reporter.written(from_leveldb(parts_->db.write(batch, /*sync=*/false)));
}

// Every commit writes new revisions and rows of the later buckets, so each level can have one table that spans the end of the
// revisions and therefore overlaps all future ones. This merges those tables into the deepest level.
void LevelDbEngine::merge_newest_revisions() {
  const std::string end = bucket_end(Bucket::kKey);
  parts_->db.compact_range(end, end);
}

Status LevelDbEngine::end_ahead() {
  return std::exchange(parts_->goes_ahead, false) ? begin_log(/*is_left_out=*/false) : Status();
}

Status LevelDbEngine::synced_write(leveldb::WriteBatch& batch) {
  parts_->env.let_go();
  if (Status done = end_ahead(); !done.ok()) return done;
  // Always synced: recovery can tell a torn record from corruption only if at most the last record is unsynced.
  const leveldb::Status written = parts_->db.write(batch, /*sync=*/true);
  parts_->unmerged_bytes += batch.ApproximateSize();
  (void)parts_->env.remove_left_over();
  // A background compaction found corruption, and all writes fail from then on.
  if (written.IsCorruption())
    return parts_->reporter.written(name_damage(parts_->disk, parts_->env.background_reads(), written));
  return from_leveldb(written);
}

// Writes the batch together with the ledger's changes, then recycles or deletes unused value files.
Status LevelDbEngine::commit(leveldb::WriteBatch& batch) {
  if (!parts_->failure.ok()) return parts_->failure;
  ValueFiles& values = parts_->values;
  values.for_each_change([&batch](std::string_view key, std::string_view row, bool is_erase) {
    if (is_erase) {
      batch.Delete(to_slice(key));
    } else {
      batch.Put(to_slice(key), to_slice(row));
    }
  });
  parts_->failure = synced_write(batch);
  if (!parts_->failure.ok()) return parts_->failure;
  values.committed();
  return values.reuse_or_remove();
}

Result<bool> LevelDbEngine::tidy(Tidiness how) {
  if (!parts_->failure.ok()) return parts_->failure;
  ValueFiles& values = parts_->values;
  if (Status done = values.reuse_or_remove(); !done.ok()) return done;
  if (how != Tidiness::kBusy) {
    const Result<bool> removed = values.remove_spare();
    if (!removed.ok() || *removed) return removed;
  }
  std::optional<ValueMover>& mover = parts_->mover;
  if (mover && !values.has(mover->file())) mover.reset();  // the file's last value was erased meanwhile
  if (!mover) {
    const uint64_t whole = parts_->options.value_file_bytes;
    const auto [dead_max, live_divisor] = how == Tidiness::kBusy     ? std::pair(whole, 1)
                                          : how == Tidiness::kAtRest ? std::pair(whole / 16, 4)
                                                                     : std::pair(whole / 64, 16);
    const std::optional<uint32_t> file = values.choose(dead_max, live_divisor);
    if (!file) return false;
    mover.emplace(parts_->db, values, *file);
  }
  const Result<bool> moved = move_some();
  return moved.ok() ? moved : parts_->reporter.written(moved.status());
}

Result<bool> LevelDbEngine::move_some() {
  leveldb::WriteBatch batch;
  const Result<bool> more = copy_some(batch);
  if (!more.ok()) {
    // No row has changed, so the ledger must not change either.
    parts_->values.undo();
    parts_->mover.reset();
    if (more.status().code() != Code::kResourceExhausted) return more;
    if (!std::exchange(parts_->lacks_room, true)) {
      base::log::warn("no disk space to move values; their space will be reclaimed later", {{"error", more.status()}});
    }
    return false;
  }
  parts_->lacks_room = false;
  if (*more && is_empty(batch)) return true;
  if (!*more) {
    parts_->values.drop(parts_->mover->file());
    parts_->mover.reset();
  }
  if (Status done = commit(batch); !done.ok()) return done;
  return true;
}

// The mover's next step, with the copies made durable.
Result<bool> LevelDbEngine::copy_some(leveldb::WriteBatch& batch) {
  ValueFiles& values = parts_->values;
  ValueMover& mover = *parts_->mover;
  const uint64_t bytes_max = std::max<uint64_t>(parts_->options.value_file_bytes / kMoveParts, 1);
  // Live values take twice their space until the whole file is moved.
  const Result<uint64_t> room = parts_->disk.free_bytes(parts_->dir);
  if (room.ok() && *room < values.live_bytes_of(mover.file()) + bytes_max) {
    return Status(Code::kResourceExhausted, "the disk is nearly full");
  }
  const Result<bool> more = mover.copy_some(parts_->options.value_gc_step_records, bytes_max, batch);
  if (!more.ok()) return more;
  if (Status synced = values.sync(); !synced.ok()) return synced;
  return more;
}

std::vector<std::string> LevelDbEngine::check_value_files() { return parts_->values.check_records(); }

Status LevelDbEngine::check_value_files_exist() const {
  const ValueFiles::SetPointer files = parts_->values.pin([] {});
  for (const auto& [number, held] : *files) {
    const Result<io::FileInfo> info = parts_->disk.stat(io::join(parts_->dir, value_file_name(number)));
    if (!info.ok()) return info.status();
  }
  return {};
}

void LevelDbEngine::report_damage(const Status& damage) const { (void)parts_->reporter.read(damage); }

void LevelDbEngine::set_damage_handler(std::function<void(const Status&)> handler) {
  parts_->reporter.handler = std::move(handler);
}

// Flushes the memtable, so that later writes go to a new log.
Status LevelDbEngine::begin_log(bool is_left_out) {
  parts_->env.let_go();
  parts_->env.leave_logs_out(is_left_out);
  parts_->db.compact_range("", "");
  if (is_left_out || !parts_->env.lacks_log()) return {};
  if (!parts_->env.log_error().ok()) return parts_->env.log_error();
  Status why = write_nothing();  // reports an earlier background error
  return why.ok() ? Status(Code::kInternal, "leveldb: cannot start a new log") : why;
}

Status LevelDbEngine::begin_bulk() {
  if (Status done = end_ahead(); !done.ok()) return done;
  parts_->values.hold_files(true);
  if (Status done = begin_log(/*is_left_out=*/true); !done.ok()) return done;
  return write_nothing();
}

Status LevelDbEngine::end_bulk() {
  if (Status done = begin_log(/*is_left_out=*/false); !done.ok()) return done;
  if (Status done = write_nothing(); !done.ok()) return done;
  parts_->values.hold_files(false);
  return parts_->values.reuse_or_remove();
}

// CompactRange returns no status; the next write reports its error.
Status LevelDbEngine::write_nothing() {
  const Result<std::string> unused = unused_key("");
  if (!unused.ok()) return unused.status();
  WriteBatch mark;
  mark.erase(*unused);
  return write(mark, true);
}

uint64_t LevelDbEngine::size_bytes() const { return parts_->env.size_bytes() + parts_->values.size_bytes(); }

uint64_t LevelDbEngine::apart_bytes() const { return parts_->values.size_bytes(); }

uint64_t LevelDbEngine::range_bytes(std::string_view begin, std::string_view limit) const {
  return parts_->db.range_bytes(begin, limit);
}

// LevelDB compacts a range from level to level, but rewrites the deepest level only where something merges into it. To reclaim
// erased rows there, this flushes the memtable and then deletes an unused key at each end of the range. The table with these
// two markers overlaps the whole range on its way down.
Status LevelDbEngine::compact(std::string_view begin, std::string_view limit) {
  parts_->env.let_go();
  parts_->db.compact_range("", "");
  limit = std::min(limit, std::string_view(&kLedgerByte, 1));
  if (begin >= limit) return {};
  const Result<std::string> first = unused_key(std::string(begin)), last = unused_key(last_before(begin, limit));
  if (!first.ok()) return first.status();
  if (!last.ok()) return last.status();
  leveldb::WriteBatch marks;  // not through write(), which would erase the seal
  marks.Delete(to_slice(*first));
  marks.Delete(to_slice(*last));
  if (Status done = commit(marks); !done.ok()) return done;
  parts_->db.compact_range(begin, limit);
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
