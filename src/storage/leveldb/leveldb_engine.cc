#include "storage/leveldb/leveldb_engine.h"

#include <leveldb/cache.h>
#include <leveldb/comparator.h>
#include <leveldb/db.h>
#include <leveldb/filter_policy.h>
#include <leveldb/write_batch.h>

#include <algorithm>
#include <atomic>
#include <tuple>
#include <utility>
#include <vector>

#include "base/bytes.h"
#include "base/log.h"
#include "base/verify.h"
#include "storage/keyspace.h"
#include "storage/leveldb/key_order.h"
#include "storage/leveldb/leveldb_env.h"
#include "storage/leveldb/leveldb_log.h"
#include "storage/leveldb/leveldb_rows.h"
#include "storage/leveldb/leveldb_table.h"
#include "storage/leveldb/long_value.h"
#include "storage/leveldb/seal.h"
#include "storage/leveldb/value_files.h"
#include "storage/recovery_advice.h"

namespace storage {

using base::Code;
using base::Result;
using base::Status;

namespace {

constexpr int kBloomBitsPerKey = 10;
constexpr std::string_view kRewrittenKey = "\xffrewritten";    // its value: up to which revision there may be several copies
constexpr std::string_view kUnfinishedKey = "\xffunfinished";  // its value: the first key that went ahead of a write
constexpr size_t kMarkTailBytes = 32;                          // of the mark at the end of a range that is rewritten
constexpr size_t kEraseBytes = 1u << 20;                       // of a write that takes rows back
constexpr size_t kMoveParts = 16;                              // a step moves this part of a file of values,
constexpr size_t kMoveRecords = 4000;                          // or so many
constexpr uint64_t kRunRows = 8;                               // found side by side, they are a run
constexpr size_t kBatchKeptBytes = 1u << 20;                   // from one write to the next
constexpr size_t kTablesTried = 2;                             // of those read last, for the one that has a run

std::string_view view(const leveldb::Slice& bytes) { return {bytes.data(), bytes.size()}; }

// A store says its format by the name of the order its rows have, which is otherwise always that of their bytes: LevelDB
// refuses a name it is not told, and prints it. Format 1 has all values in the rows.
constexpr const char* kFormat2 = "[the store has format 2: it needs the version of etcd that wrote it, or a later one]";

class RowOrder final : public leveldb::Comparator {
 public:
  // `found`: the name in the manifest. The next manifest gets the name of today.
  RowOrder(const LevelDbEnv& env, std::string found) : env_(env), found_(std::move(found)) {}
  const char* Name() const override { return found_.empty() || env_.has_manifest() ? kFormat2 : found_.c_str(); }
  int Compare(const leveldb::Slice& a, const leveldb::Slice& b) const override { return compare_keys(view(a), view(b)); }
  void FindShortestSeparator(std::string* start, const leveldb::Slice& limit) const override {
    bytes_->FindShortestSeparator(start, limit);
  }
  void FindShortSuccessor(std::string* key) const override { bytes_->FindShortSuccessor(key); }

 private:
  const LevelDbEnv& env_;
  const std::string found_;
  const leveldb::Comparator* const bytes_ = leveldb::BytewiseComparator();
};

leveldb::Slice slice(std::string_view bytes) { return {bytes.data(), bytes.size()}; }

// Of a row of Bucket::kKey; 0: it is none.
uint64_t main_of(std::string_view key) { return key.size() < 9 ? 0 : base::load_be64(key.data() + 1); }

Status data_loss(const std::string& what) {
  return Status(Code::kDataLoss, "leveldb: " + what + "; this member's database is damaged: " + std::string(kWayOut));
}

Status convert(const leveldb::Status& status) {
  if (status.ok()) return {};
  if (!status.IsCorruption()) return Status(Code::kInternal, "leveldb: " + status.ToString());
  // The damaged block is what this thread read last.
  const std::string where = LevelDbEnv::last_read();
  return data_loss(status.ToString() + (where.empty() ? "" : " in " + where));
}

// Which of the tables it is that `status` is about.
Status name_damage(io::Disk& disk, const std::vector<std::string>& paths, const leveldb::Status& status) {
  for (const std::string& path : paths) {
    if (!path.ends_with(".ldb")) continue;
    const Status checked = check_table(disk, path).status();
    if (checked.code() == Code::kDataLoss) return data_loss(std::string(checked.text()));
  }
  return convert(status);
}

class Snapshot final : public EngineSnapshot {
 public:
  Snapshot(leveldb::DB& db, const ValueFiles& values)
      : db_(db), files_(values.pin([this, &db] { snapshot_ = db.GetSnapshot(); })) {}
  ~Snapshot() override { db_.ReleaseSnapshot(snapshot_); }
  const leveldb::Snapshot* get() const { return snapshot_; }
  const ValueFiles::SetPointer& files() const { return files_; }

 private:
  leveldb::DB& db_;
  const leveldb::Snapshot* snapshot_ = nullptr;
  const ValueFiles::SetPointer files_;
};

// REQUIRES: room for reference.value_bytes().
Status read_whole(const ValueFiles& values, const ValueFiles::Set& files, const Reference& reference, char* value) {
  char* const part = reference.lay_out(value);
  return reference.place.bytes == 0 ? Status() : values.read(files, reference.place, part);
}
Status read_whole(const ValueFiles& values, const ValueFiles::Set& files, const Reference& reference, std::string* value) {
  value->resize(reference.value_bytes());
  return read_whole(values, files, reference, value->data());
}

// Changes by key, one of each.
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
  batch.Put(slice(key), slice(hidden.empty() ? value : hidden));
}

// A key in [begin, limit) with hardly any between it and the end. REQUIRES: begin < limit.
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

leveldb::ReadOptions read_options(const EngineSnapshot* snapshot) {
  leveldb::ReadOptions options;
  options.verify_checksums = true;
  if (snapshot != nullptr) options.snapshot = static_cast<const Snapshot*>(snapshot)->get();
  return options;
}

class Iterator final : public EngineIterator {
 public:
  enum class What : uint8_t { kValues, kOutlines };

  // `files`: null: those of now.
  Iterator(leveldb::DB& db, const leveldb::ReadOptions& options, io::Disk& disk, const ValueFiles& values,
           ValueFiles::SetPointer files, What what, const std::atomic<uint64_t>& rewritten_to)
      : disk_(disk), values_(values), files_(std::move(files)), what_(what), rewritten_to_(rewritten_to) {
    const auto open = [&] { it_.reset(db.NewIterator(options)); };
    if (files_ != nullptr) {
      open();
    } else {
      files_ = values.pin(open);
    }
  }

  void seek(std::string_view key) override {
    move([&] { it_->Seek(slice(key)); });
  }
  void seek_to_last_before(std::string_view limit) override {
    move([&] {
      it_->Seek(slice(std::min(limit, std::string_view(&kLedgerByte, 1))));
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
    if (reference_ && !is_whole_) return read_whole(values_, *files_, *reference_, to);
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
    // A copy of the row may name a file that its value has been moved out of.
    if (table_ != nullptr) {
      const std::string_view row = table_->value();
      if (!looks_like_reference(row) || names_file(row)) {
        ++found_;
        valid_ = false;  // LevelDB's iterator stands elsewhere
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
  // LevelDB's iterators are many layers deep: each is asked once a step, and for its status only when something was read.
  template <class Move>
  void move(const Move& how) {
    const uint64_t reads = LevelDbEnv::reads();
    how();
    valid_ = it_->Valid();
    damage_ = {};
    if (!valid_ || LevelDbEnv::reads() != reads) {
      if (const leveldb::Status status = it_->status(); !status.ok()) {
        valid_ = false;  // it would pass over the damaged block
        damage_ = status.IsCorruption() ? name_damage(disk_, LevelDbEnv::recent_files(), status) : convert(status);
      }
    }
    if (!valid_) return;
    key_ = view(it_->key());
    valid_ = !key_.starts_with(kLedgerByte);
    if (valid_) valid_ = take(view(it_->value()));
  }

  bool take(std::string_view row) {
    row_ = row;
    if (!damage_.ok()) damage_ = {};
    reference_ = looks_like_reference(row) ? parse_reference(row) : std::nullopt;
    is_whole_ = reference_ && (what_ == What::kValues || reference_->rest.empty());
    if (is_whole_) damage_ = read_whole(values_, *files_, *reference_, &whole_);
    return damage_.ok();
  }

  bool names_file(std::string_view row) const {
    const std::optional<Reference> reference = parse_reference(row);
    return !reference || reference->place.bytes == 0 || files_->contains(reference->place.file);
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
  const ValueFiles& values_;
  ValueFiles::SetPointer files_;
  const What what_;
  std::unique_ptr<leveldb::Iterator> it_;
  bool valid_ = false;
  std::string_view key_, row_;          // where it stands
  std::optional<Reference> reference_;  // of the row
  bool is_whole_ = false;               // whole_ is its value
  std::string whole_;
  Status damage_;

  // Of find().
  const std::atomic<uint64_t>& rewritten_to_;
  std::unique_ptr<LevelDbRows> table_;  // null: LevelDB looks for the rows
  uint64_t found_ = 0;                  // rows, since that changed
  uint64_t patience_ = kRunRows;        // so many does LevelDB find before a table is looked for
};

}  // namespace

struct LevelDbEngine::Parts {
  Parts(io::Disk& given, const std::string& dir, std::string order_found, const ValueFilesOptions& options)
      : disk(given), env(given), order(env, std::move(order_found)), values(given, dir, options) {}

  std::unique_ptr<EngineIterator> iterate(const EngineSnapshot* snapshot, Iterator::What what) const {
    leveldb::ReadOptions read = read_options(snapshot);
    read.fill_cache = false;  // A walk reads each block once and must not push out what point reads use.
    ValueFiles::SetPointer files = snapshot != nullptr ? static_cast<const Snapshot*>(snapshot)->files() : nullptr;
    return std::make_unique<Iterator>(*db, read, disk, values, std::move(files), what, rewritten_to);
  }
  // Revisions are written once, in ascending order; then any table that has one has the right one, and reads may take it there.
  // Not so for those that were there when a snapshot, or somebody's tool, put others in the place of some.
  void note_revisions(const std::vector<Change>& changes, leveldb::WriteBatch& batch) {
    // Only a snapshot erases the last one: others may come there, and some tables still have those of before.
    const auto end = std::lower_bound(changes.begin(), changes.end(), last_revision,
                                      [](const Change& change, const std::string& key) { return change.key < key; });
    if (end != changes.end() && end->is_erase && end->key == last_revision) note_copies(main_of(last_revision), batch);
    const auto is_revision = [](const Change& change) {
      return !change.is_erase && change.key.front() == static_cast<char>(Bucket::kKey);
    };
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
    batch.Put(slice(kRewrittenKey), value);
    knows_copies = true;
  }

  io::Disk& disk;
  // In the order in which LevelDB needs them to live.
  LevelDbEnv env;
  std::unique_ptr<leveldb::Logger> log;
  std::unique_ptr<leveldb::Cache> cache;
  std::unique_ptr<const leveldb::FilterPolicy> filter;
  const RowOrder order;
  ValueFiles values;
  std::unique_ptr<leveldb::DB> db;
  std::unique_ptr<ValueWalk> walk;  // over the file that is being emptied
  size_t long_value_bytes = 0;
  uint64_t value_file_bytes = 0;
  bool lacks_room = false;     // for moving, and has said so
  bool is_sealed = false;      // see seal.h
  bool is_unfinished = false;  // there is a row kUnfinishedKey
  bool goes_ahead = false;     // from begin_ahead() to end_ahead()
  struct Work {
    std::vector<Change> rows;
    leveldb::WriteBatch batch;
  };
  // Of write() and write_ahead(): what one took in memory serves the next.
  std::unique_ptr<Work> work, ahead;
  std::string last_revision;
  std::atomic<uint64_t> rewritten_to = 0;
  bool knows_copies = false;  // there is a row kRewrittenKey
};

LevelDbEngine::LevelDbEngine(std::unique_ptr<Parts> parts) : parts_(std::move(parts)) {}
LevelDbEngine::~LevelDbEngine() {
  parts_->env.let_go();
  parts_->db.reset();
  while (parts_->env.remove_left_over()) {
  }
}

namespace {

// The files are checked under LevelDB's own lock, which is free again when this returns: LevelDB takes it itself.
Result<LevelDbFiles> check_locked(io::Disk& disk, const std::string& dir) {
  const Result<std::unique_ptr<io::File>> lock = disk.open(io::join(dir, "LOCK"), io::OpenMode::kCreate);
  if (!lock.ok()) return lock.status();
  if (Status done = (*lock)->lock(); !done.ok()) return done;
  return check_leveldb(disk, dir);
}

}  // namespace

Result<std::unique_ptr<LevelDbEngine>> LevelDbEngine::open(io::Disk& disk, const std::string& dir,
                                                           const LevelDbOptions& given) {
  if (Status done = io::make_dirs(disk, dir); !done.ok()) return done;
  Result<LevelDbFiles> found = check_locked(disk, dir);
  if (!found.ok()) return found.status();
  if (!found->order.empty() && found->order != leveldb::BytewiseComparator()->Name() && found->order != kFormat2) {
    return Status(Code::kFailedPrecondition, "cannot open the store " + dir + " with this version of etcd: " + found->order);
  }

  ValueFilesOptions value_options;
  value_options.file_bytes = given.value_file_bytes;
  value_options.open_files_max = std::max(given.open_files_max / 4, 1);
  auto parts = std::make_unique<Parts>(disk, dir, std::move(found->order), value_options);
  parts->long_value_bytes = given.long_value_bytes;
  parts->value_file_bytes = given.value_file_bytes;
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
  options.comparator = &parts->order;
  options.max_open_files = given.open_files_max - given.open_files_max / 4;
  options.compression = given.snappy ? leveldb::kSnappyCompression : leveldb::kNoCompression;
  parts->env.hold_back();
  leveldb::DB* db = nullptr;
  const leveldb::Status opened = leveldb::DB::Open(options, dir, &db);
  if (!opened.ok()) return convert(opened);
  parts->db.reset(db);
  std::unique_ptr<LevelDbEngine> engine(new LevelDbEngine(std::move(parts)));
  if (Status loaded = engine->load_ledger(); !loaded.ok()) return loaded;
  return engine;
}

Status LevelDbEngine::load_ledger() {
  const std::unique_ptr<leveldb::Iterator> row(parts_->db->NewIterator(read_options(nullptr)));
  std::string unfinished;
  for (row->Seek(leveldb::Slice(&kLedgerByte, 1)); row->Valid(); row->Next()) {
    if (view(row->key()) == kSealKey) {
      parts_->is_sealed = true;
    } else if (view(row->key()) == kRewrittenKey) {
      parts_->rewritten_to = row->value().size() == 8 ? base::load_be64(row->value().data()) : UINT64_MAX;
      parts_->knows_copies = true;
    } else if (view(row->key()) == kUnfinishedKey) {
      unfinished = row->value().ToString();
    } else if (Status done = parts_->values.load(view(row->key()), view(row->value())); !done.ok()) {
      return done;
    }
  }
  if (!row->status().ok()) return convert(row->status());
  if (!unfinished.empty()) {
    if (Status done = erase_unfinished(unfinished); !done.ok()) return done;
  }
  const std::unique_ptr<leveldb::Iterator> last(parts_->db->NewIterator(read_options(nullptr)));
  last->Seek(bucket_end(Bucket::kKey));
  last->Valid() ? last->Prev() : last->SeekToLast();
  if (last->Valid()) parts_->last_revision = last->key().ToString();
  // Earlier versions did not note what was rewritten.
  const bool has_revisions = last->Valid() && last->key()[0] == static_cast<char>(Bucket::kKey);
  if (has_revisions && !parts_->knows_copies) parts_->rewritten_to = main_of(parts_->last_revision);
  return last->status().ok() ? parts_->values.open() : convert(last->status());
}

// What went ahead of a write that did not come.
Status LevelDbEngine::erase_unfinished(const std::string& first) {
  leveldb::WriteBatch batch;
  uint64_t last = main_of(first);
  const std::unique_ptr<leveldb::Iterator> row(parts_->db->NewIterator(read_options(nullptr)));
  for (row->Seek(first); row->Valid() && row->key()[0] == first[0]; row->Next()) {
    last = main_of(view(row->key()));
    batch.Delete(row->key());
    if (batch.ApproximateSize() < kEraseBytes) continue;
    if (Status done = synced_write(batch); !done.ok()) return done;
    batch.Clear();
  }
  if (!row->status().ok()) return convert(row->status());
  batch.Delete(slice(kUnfinishedKey));
  parts_->note_copies(last, batch);  // Other rows may come there, and some tables still have these.
  return synced_write(batch);
}

Result<bool> LevelDbEngine::get(std::string_view key, std::string* value, const EngineSnapshot* snapshot) const {
  for (std::optional<uint32_t> gone;;) {
    const leveldb::Status found = parts_->db->Get(read_options(snapshot), slice(key), value);
    if (found.IsNotFound()) return false;
    if (!found.ok()) return convert(found);
    if (!looks_like_reference(*value)) return true;
    const std::string row = std::move(*value);
    const std::optional<Reference> reference = parse_reference(row);
    VERIFY(reference.has_value());
    const ValueFiles::SetPointer files =
        snapshot != nullptr ? static_cast<const Snapshot*>(snapshot)->files() : parts_->values.pin([] {});
    // The value was moved, and its file removed, since the row was read: then the row names another now.
    const uint32_t file = reference->place.file;
    if (snapshot == nullptr && reference->place.bytes > 0 && !files->contains(file) && gone != file) {
      gone = file;
      continue;
    }
    if (Status done = read_whole(parts_->values, *files, *reference, value); !done.ok()) return done;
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
  return std::make_shared<const Snapshot>(*parts_->db, parts_->values);
}

Status LevelDbEngine::write(const Changes& changes, bool /*sync*/) {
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
      batch.Put(slice(kSealKey), slice(change.value));
      seals = true;
      continue;
    }
    VERIFY(!change.key.starts_with(kLedgerByte));
    if (values.may_have(change.key)) {
      const leveldb::Status found = parts_->db->Get(read_options(nullptr), slice(change.key), &before);
      if (!found.ok() && !found.IsNotFound()) return convert(found);
      const std::optional<Reference> old = found.ok() ? parse_reference(before) : std::nullopt;
      if (old) values.forget(change.key, old->place);
    }
    if (change.is_erase) {
      batch.Delete(slice(change.key));
      continue;
    }
    const LongPart part = change.value.size() >= parts_->long_value_bytes ? find_long_part(change.value) : LongPart();
    if (part.bytes < parts_->long_value_bytes) {
      put_short(change.key, change.value, batch);
      continue;
    }
    const Result<ValuePlace> place =
        values.add(ValueFiles::Source::kNew, change.key, change.value.substr(part.begin, part.bytes));
    if (!place.ok()) return place.status();
    has_long = true;
    std::string rest(change.value.substr(0, part.begin));
    rest += change.value.substr(part.begin + part.bytes);
    batch.Put(slice(change.key), encode_reference({*place, part.begin, rest}));
  }
  if (std::exchange(parts_->is_sealed, seals) && !seals) batch.Delete(slice(kSealKey));
  if (std::exchange(parts_->is_unfinished, false)) batch.Delete(slice(kUnfinishedKey));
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
  if (!std::exchange(parts_->is_unfinished, true)) mark.Put(slice(kUnfinishedKey), slice(rows.front().key));
  if (mark.ApproximateSize() > leveldb::WriteBatch().ApproximateSize()) {
    if (Status done = synced_write(mark); !done.ok()) return done;
  }
  if (!parts_->goes_ahead) begin_ahead();
  batch.Clear();
  // From the last to the first: what goes in front of all others finds its place in LevelDB's memory in a third of the steps.
  for (auto row = rows.rbegin(); row != rows.rend(); ++row) put_short(row->key, row->value, batch);
  return convert(parts_->db->Write({}, &batch));
}

// What goes ahead can be made again, so no log has it: it is in tables before the next write. They go right to the level where
// they stay, if no table is in their way, as those are that have rows on both sides of the end of the revisions: what commits
// have just written, and what earlier versions merged. So these are merged first, and cut there.
void LevelDbEngine::begin_ahead() {
  parts_->goes_ahead = true;
  parts_->env.leave_logs_out(true);
  const std::string end = bucket_end(Bucket::kKey);
  const leveldb::Slice cut = slice(end);
  parts_->db->CompactRange(&cut, &cut);  // the next write tells what went wrong
}

Status LevelDbEngine::end_ahead() {
  return std::exchange(parts_->goes_ahead, false) ? begin_log(/*is_left_out=*/false) : Status();
}

Status LevelDbEngine::synced_write(leveldb::WriteBatch& batch) {
  parts_->env.let_go();
  if (Status done = end_ahead(); !done.ok()) return done;
  // Always synced: what tells a torn record from damage is that only the last one can be unsynced.
  leveldb::WriteOptions options;
  options.sync = true;
  const leveldb::Status written = parts_->db->Write(options, &batch);
  (void)parts_->env.remove_left_over();
  // A compaction met damage, on LevelDB's thread, and all writes fail since.
  if (written.IsCorruption()) return name_damage(parts_->disk, parts_->env.background_reads(), written);
  return convert(written);
}

// Writes the batch and what it changes about the files of values, and does away with those that nobody needs any more.
Status LevelDbEngine::commit(leveldb::WriteBatch& batch) {
  ValueFiles& values = parts_->values;
  values.for_each_change([&batch](std::string_view key, std::string_view row, bool is_erase) {
    if (is_erase) {
      batch.Delete(slice(key));
    } else {
      batch.Put(slice(key), slice(row));
    }
  });
  if (Status done = synced_write(batch); !done.ok()) return done;
  values.committed();
  return values.reuse_or_remove();
}

Result<bool> LevelDbEngine::tidy(Tidiness how) {
  ValueFiles& values = parts_->values;
  if (Status done = values.reuse_or_remove(); !done.ok()) return done;
  if (how != Tidiness::kBusy) {
    const Result<bool> removed = values.remove_spare();
    if (!removed.ok() || *removed) return removed;
  }
  if (parts_->walk != nullptr && !values.has(parts_->walk->file())) parts_->walk.reset();  // the last value in it was erased
  if (parts_->walk == nullptr) {
    const uint64_t whole = parts_->value_file_bytes;
    const auto [dead_max, live_divisor] = how == Tidiness::kBusy     ? std::pair(whole, 1)
                                          : how == Tidiness::kAtRest ? std::pair(whole / 16, 4)
                                                                     : std::pair(whole / 64, 16);
    const std::optional<uint32_t> file = values.choose(dead_max, live_divisor);
    if (!file) return false;
    Result<std::unique_ptr<ValueWalk>> walk = ValueWalk::open(values, *file);
    if (!walk.ok()) return walk.status();
    parts_->walk = std::move(*walk);
  }
  Result<bool> moved = move_some();
  if (moved.ok() || moved.status().code() != Code::kResourceExhausted) return moved;
  if (!std::exchange(parts_->lacks_room, true)) {
    base::log::warn("no room to move values; their space comes back later", {{"error", moved.status()}});
  }
  values.undo();
  parts_->walk.reset();
  return false;
}

// A record lives if its row refers to it.
Result<bool> LevelDbEngine::move_some() {
  ValueFiles& values = parts_->values;
  ValueWalk& walk = *parts_->walk;
  const uint64_t bytes_max = parts_->value_file_bytes / kMoveParts;
  // What lives is there twice until all of it is moved.
  const Result<uint64_t> room = parts_->disk.free_bytes(values.path_of(walk.file()));
  if (room.ok() && *room < values.live_bytes_of(walk.file()) + bytes_max) {
    return Status(Code::kResourceExhausted, "the disk is nearly full");
  }
  const ValueFiles::SetPointer files = values.pin([] {});
  leveldb::WriteBatch batch;
  std::string row, part;
  bool more = true;
  for (uint64_t records = 0, bytes = 0; records < kMoveRecords && bytes < bytes_max; ++records) {
    const Result<bool> next = walk.next();
    if (!next.ok()) return next;
    more = *next;
    if (!more) break;
    const leveldb::Status found = parts_->db->Get(read_options(nullptr), slice(walk.key()), &row);
    if (found.IsNotFound()) continue;
    if (!found.ok()) return convert(found);
    std::optional<Reference> reference = parse_reference(row);
    if (!reference || reference->place.file != walk.file() || reference->place.offset != walk.place().offset) continue;
    part.resize(reference->place.bytes);
    if (Status read = values.read(*files, reference->place, part.data()); !read.ok()) return read;
    const Result<ValuePlace> place = values.add(ValueFiles::Source::kMoved, walk.key(), part);
    if (!place.ok()) return place.status();
    values.forget(walk.key(), reference->place);
    reference->place = *place;
    batch.Put(slice(walk.key()), encode_reference(*reference));
    bytes += part.size();
  }
  if (Status done = values.sync(); !done.ok()) return done;
  if (!more) {
    values.drop(walk.file());
    parts_->walk.reset();
  }
  if (Status done = commit(batch); !done.ok()) return done;
  parts_->lacks_room = false;
  return true;
}

// What is in memory goes into a table, and what comes belongs to another log.
Status LevelDbEngine::begin_log(bool is_left_out) {
  parts_->env.let_go();
  parts_->env.leave_logs_out(is_left_out);
  const leveldb::Slice nothing;
  parts_->db->CompactRange(&nothing, &nothing);
  if (is_left_out || !parts_->env.lacks_log()) return {};
  if (!parts_->env.log_error().ok()) return parts_->env.log_error();
  Status why = write_nothing();  // something else went wrong before
  return why.ok() ? Status(Code::kInternal, "leveldb: cannot begin a log") : why;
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

// CompactRange tells nobody what went wrong, the next write does.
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
  const leveldb::Range range(slice(begin), slice(limit));
  uint64_t bytes = 0;
  parts_->db->GetApproximateSizes(&range, 1, &bytes);
  return bytes;
}

// LevelDB merges a range from level to level, but does not rewrite the level where it ends, and a range that lies there alone
// not at all. So what was erased there stays, unless something above it has to come down: a deletion of nothing at each end,
// in a file of its own, hence what is in memory goes to disk before it.
Status LevelDbEngine::compact(std::string_view begin, std::string_view limit) {
  parts_->env.let_go();
  const leveldb::Slice nothing;
  parts_->db->CompactRange(&nothing, &nothing);
  limit = std::min(limit, std::string_view(&kLedgerByte, 1));
  if (begin >= limit) return {};
  const Result<std::string> first = unused_key(std::string(begin)), last = unused_key(last_before(begin, limit));
  if (!first.ok()) return first.status();
  if (!last.ok()) return last.status();
  leveldb::WriteBatch marks;  // not by write(): what a seal says stays true
  marks.Delete(slice(*first));
  marks.Delete(slice(*last));
  if (Status done = commit(marks); !done.ok()) return done;
  const leveldb::Slice from = slice(begin), to = slice(limit);
  parts_->db->CompactRange(&from, &to);
  return {};
}

// `key`, or one right behind it that has no row either.
Result<std::string> LevelDbEngine::unused_key(std::string key) const {
  std::string value;
  for (;; key += '\0') {
    const Result<bool> found = get(key, &value);
    if (!found.ok()) return found.status();
    if (!*found) return key;
  }
}

}  // namespace storage
