#include "storage/salvage/salvage_engine.h"

#include <snappy.h>

#include <algorithm>
#include <set>
#include <utility>

#include "base/bytes.h"
#include "base/crc32c.h"
#include "base/varint.h"
#include "base/verify.h"
#include "io/bad_blocks.h"
#include "storage/keyspace.h"
#include "storage/leveldb/key_order.h"
#include "storage/leveldb/leveldb_block.h"
#include "storage/leveldb/leveldb_records.h"
#include "storage/leveldb/value_files.h"
#include "storage/salvage/byte_repair.h"

namespace storage {

using base::Code;
using base::Result;
using base::Status;

namespace {

constexpr size_t kCrcBytes = 4;
constexpr size_t kTableBytesMax = 1u << 30;
constexpr size_t kOpenValueFilesMax = 32;

Status read_only() { return Status(Code::kFailedPrecondition, "the store is read-only"); }

std::string log_path(io::Disk& disk, const std::string& dir, uint64_t number) {
  const std::string old_path = io::join(dir, leveldb_file_name(number, kOldLogSuffix));
  return disk.stat(old_path).ok() ? old_path : io::join(dir, leveldb_file_name(number, kLogSuffix));
}

class EmptySnapshot final : public EngineSnapshot {};

// --- blocks of tables ---

// Iterates over the entries of a block; leveldb_block.h has the format.
class BlockEntries {
 public:
  explicit BlockEntries(std::string_view entries) : at_(entries.data()), end_(at_ + entries.size()) {}
  BlockEntries() = default;

  // False at the end, or at a malformed entry.
  bool next() {
    uint64_t shared, unshared, value;
    if (at_ == end_) return false;
    is_valid_ = base::take_varint(&at_, end_, &shared) && base::take_varint(&at_, end_, &unshared) &&
                base::take_varint(&at_, end_, &value) && shared <= key_.size() && unshared <= left() &&
                value <= left() - unshared && shared + unshared >= kKeyTailBytes;
    if (!is_valid_) {
      at_ = end_;
      return false;
    }
    key_.resize(shared);
    key_.append(at_, unshared);
    value_ = {at_ + unshared, value};
    at_ += unshared + value;
    return true;
  }
  bool is_valid() const { return is_valid_; }
  std::string_view key() const { return {key_.data(), key_.size() - kKeyTailBytes}; }
  std::string_view value() const { return value_; }
  uint64_t sequence() const { return tail() >> 8; }
  bool is_erase() const { return (tail() & 0xff) == 0; }

 private:
  size_t left() const { return static_cast<size_t>(end_ - at_); }
  uint64_t tail() const { return base::load_le64(key_.data() + key_.size() - kKeyTailBytes); }

  const char* at_ = nullptr;
  const char* end_ = nullptr;
  bool is_valid_ = true;
  std::string key_;
  std::string_view value_;
};

// Corrects the block if exactly one byte was changed.
bool correct_one_byte(std::string& block) {
  if (block.size() < kBlockTailBytes) return false;
  const size_t covered = block.size() - kCrcBytes;
  const uint32_t crc = base::crc32c(std::string_view(block).substr(0, covered));
  const uint32_t stored = base::load_le32(block.data() + covered);
  return is_one_byte(stored ^ masked_crc(crc)) || repair_byte(block.data(), covered, crc ^ unmasked_crc(stored));
}

// The entries of a raw block; nullopt if it is corrupt.
std::optional<std::string> unpack(std::string block, bool* is_repaired) {
  *is_repaired = !has_valid_block_checksum(block);
  if (*is_repaired && !correct_one_byte(block)) return std::nullopt;
  const char compression = block[block.size() - kBlockTailBytes];
  block.resize(block.size() - kBlockTailBytes);
  if (compression == 1) {
    std::string plain;
    if (!snappy::Uncompress(block.data(), block.size(), &plain)) return std::nullopt;
    block = std::move(plain);
  } else if (compression != 0) {
    return std::nullopt;
  }
  constexpr size_t kCountBytes = sizeof(uint32_t);  // the count of restarts, after the entries
  if (block.size() < kCountBytes) return std::nullopt;
  const uint64_t tail = (uint64_t{base::load_le32(block.data() + block.size() - kCountBytes)} + 1) * kCountBytes;
  if (tail > block.size()) return std::nullopt;
  block.resize(block.size() - tail);
  BlockEntries entries(block);
  while (entries.next()) {
  }
  return entries.is_valid() ? std::optional(std::move(block)) : std::nullopt;
}

// The end of the block that begins at `at`; 0 if it cannot be found.
size_t end_of_block(std::string_view file, size_t at) {
  uint32_t crc = 0;
  for (size_t end = at + 1; end + kCrcBytes <= file.size(); ++end) {
    crc = base::crc32c_extend(crc, file.substr(end - 1, 1));
    if (end - at >= kBlockTailBytes && base::load_le32(file.data() + end) == masked_crc(crc)) return end + kCrcBytes;
  }
  return 0;
}

// A table file and the list of its blocks, which comes from its index or, if that is corrupt, from a scan.
class OpenTable {
 public:
  struct Block {
    std::string last;  // an upper bound of its keys
    BlockLocation location;
  };

  static Result<std::unique_ptr<OpenTable>> open(io::Disk& disk, const std::string& path) {
    Result<std::unique_ptr<io::File>> file = disk.open(path, io::OpenMode::kRead);
    if (!file.ok()) return file.status();
    std::unique_ptr<OpenTable> table(new OpenTable(std::move(*file)));
    if (table->read_index()) return table;
    table->blocks_.clear();
    table->has_index_ = false;
    const Result<std::string> bytes = io::read_file_around_bad_blocks(disk, path, kTableBytesMax);
    if (!bytes.ok()) return bytes.status();
    table->find_blocks(*bytes);
    return table;
  }

  const std::vector<Block>& blocks() const { return blocks_; }
  bool has_index() const { return has_index_; }
  // Without an index: the offset after the last block that was found, if more bytes follow.
  const std::optional<uint64_t>& unreadable_from() const { return unreadable_from_; }
  // Empty if the block cannot be read.
  std::string read_raw(const BlockLocation& location) const {
    std::string block(location.bytes, '\0');
    const Result<size_t> got = file_->read_at(location.offset, block.data(), block.size());
    return got.ok() && *got == block.size() ? block : std::string();
  }
  // Like unpack().
  std::optional<std::string> read(const BlockLocation& location, bool* is_repaired) const {
    std::string block = read_raw(location);
    if (block.empty()) return std::nullopt;
    return unpack(std::move(block), is_repaired);
  }

 private:
  explicit OpenTable(std::unique_ptr<io::File> file) : file_(std::move(file)) {}

  bool read_index() {
    const std::optional<BlockLocation> location = find_index(*file_);
    if (!location) return false;
    bool is_repaired = false;
    const std::optional<std::string> index = read(*location, &is_repaired);
    if (!index) return false;
    BlockEntries entries(*index);
    while (entries.next()) {
      const char* at = entries.value().data();
      uint64_t offset, bytes;
      const char* const end = at + entries.value().size();
      if (!base::take_varint(&at, end, &offset) || !base::take_varint(&at, end, &bytes)) return false;
      if (bytes > kTableBytesMax) return false;
      blocks_.push_back({std::string(entries.key()), {offset, bytes + kBlockTailBytes}});
    }
    return !blocks_.empty();
  }

  void find_blocks(std::string_view file) {
    for (size_t at = 0;;) {
      const size_t end = end_of_block(file, at);
      if (end == 0) {
        unreadable_from_ = at;
        return;
      }
      bool is_repaired = false;
      const std::optional<std::string> block = unpack(std::string(file.substr(at, end - at)), &is_repaired);
      if (!block) return;  // the filter block, which follows all rows
      BlockEntries entries(*block);
      while (entries.next()) {
      }
      blocks_.push_back({std::string(entries.key()), {at, end - at}});
      at = end;
    }
  }

  const std::unique_ptr<io::File> file_;
  std::vector<Block> blocks_;
  bool has_index_ = true;
  std::optional<uint64_t> unreadable_from_;
};

}  // namespace

// --- rows with all their copies ---

class SalvageEngine::Rows {
 public:
  virtual ~Rows() = default;
  virtual void seek(std::string_view key) = 0;
  virtual void next() = 0;
  bool valid() const { return valid_; }
  // REQUIRES: valid(). Valid until the next move.
  virtual std::string_view key() const = 0;
  virtual std::string_view value() const = 0;
  virtual uint64_t sequence() const = 0;
  virtual bool is_erase() const = 0;

 protected:
  bool valid_ = false;
};

class SalvageEngine::LogRows final : public SalvageEngine::Rows {
 public:
  explicit LogRows(const std::map<std::string, LogRow, std::less<>>& rows) : rows_(rows) {}
  void seek(std::string_view key) override {
    at_ = rows_.lower_bound(key);
    valid_ = at_ != rows_.end();
  }
  void next() override { valid_ = ++at_ != rows_.end(); }
  std::string_view key() const override { return at_->first; }
  std::string_view value() const override { return at_->second.value ? std::string_view(*at_->second.value) : ""; }
  uint64_t sequence() const override { return at_->second.sequence; }
  bool is_erase() const override { return !at_->second.value; }

 private:
  const std::map<std::string, LogRow, std::less<>>& rows_;
  std::map<std::string, LogRow, std::less<>>::const_iterator at_;
};

class SalvageEngine::TableRows final : public SalvageEngine::Rows {
 public:
  TableRows(const SalvageEngine& engine, const std::vector<Table>& tables) : engine_(engine), tables_(tables) {}

  void seek(std::string_view key) override {
    const auto table = std::partition_point(tables_.begin(), tables_.end(), [&](const Table& one) { return one.last < key; });
    open_table(static_cast<size_t>(table - tables_.begin()));
    if (open_ != nullptr) {
      const auto& blocks = open_->blocks();
      const auto block = std::partition_point(blocks.begin(), blocks.end(), [&](const auto& one) { return one.last < key; });
      block_ = static_cast<size_t>(block - blocks.begin());
    }
    next();
    while (valid_ && entries_.key() < key) next();
  }
  void next() override {
    while (!entries_.next()) {
      if (valid_ = table_ < tables_.size(); !valid_) return;
      if (open_ != nullptr && block_ < open_->blocks().size()) {
        read_block();
      } else {
        if (open_ != nullptr && open_->unreadable_from()) record_loss(*open_->unreadable_from(), "damaged table");
        open_table(table_ + 1);
      }
    }
    valid_ = true;
  }
  std::string_view key() const override { return entries_.key(); }
  std::string_view value() const override { return entries_.value(); }
  uint64_t sequence() const override { return entries_.sequence(); }
  bool is_erase() const override { return entries_.is_erase(); }

 private:
  void open_table(size_t table) {
    table_ = table;
    block_ = 0;
    open_.reset();
    entries_ = BlockEntries();
    if (table_ >= tables_.size()) return;
    if (tables_[table_].is_foreign) return record_loss(0, "the content of another file");
    Result<std::unique_ptr<OpenTable>> opened = OpenTable::open(engine_.disk_, tables_[table_].path);
    if (!opened.ok()) return record_loss(0, std::string(opened.status().text()));
    open_ = std::move(*opened);
    if (!open_->has_index()) engine_.note_repaired(tables_[table_].path, 0, "the table's index is damaged");
  }

  void read_block() {
    const OpenTable::Block& block = open_->blocks()[block_];
    bool is_repaired = false;
    std::optional<std::string> entries = open_->read(block.location, &is_repaired);
    if (!entries) {
      record_loss(block.location.offset, "damaged block");
      engine_.note_corrupt_block(open_->read_raw(block.location));
    }
    if (entries && is_repaired) engine_.note_repaired(tables_[table_].path, block.location.offset, "one byte was changed");
    bytes_ = std::move(entries).value_or("");
    entries_ = BlockEntries(bytes_);
    ++block_;
  }

  // Records the loss of the keys between the previous block and block_, or to the end after the last block.
  void record_loss(uint64_t offset, std::string what) {
    const Table& table = tables_[table_];
    std::string from = table.first, to = table.last;
    if (open_ != nullptr) {
      if (block_ > 0) from = open_->blocks()[block_ - 1].last;
      if (block_ < open_->blocks().size()) to = std::min(to, open_->blocks()[block_].last);
    }
    engine_.note_lost(table, offset, std::move(what), std::move(from), std::move(to));
  }

  const SalvageEngine& engine_;
  const std::vector<Table>& tables_;
  size_t table_ = 0;                 // the open table
  std::unique_ptr<OpenTable> open_;  // null: it cannot be read
  size_t block_ = 0;                 // the next block
  std::string bytes_;
  BlockEntries entries_;  // points into bytes_
};

// --- the newest copies ---

class SalvageEngine::Iterator final : public SalvageEngine::OutlineIterator {
 public:
  enum class ReadMode : uint8_t { kValues, kOutlines };

  // Rows from `limit` on are left out.
  Iterator(const SalvageEngine& engine, ReadMode mode, std::string_view limit = {&kLedgerByte, 1})
      : engine_(engine), mode_(mode), limit_(limit) {
    sources_.push_back(std::make_unique<LogRows>(engine.log_rows_));
    for (const std::vector<Table>& run : engine.runs_) sources_.push_back(std::make_unique<TableRows>(engine, run));
  }

  void seek(std::string_view key) override {
    for (const auto& source : sources_) source->seek(key);
    settle();
  }
  void seek_to_last_before(std::string_view limit) override {
    std::string last;
    for (seek(""); valid_ && key_ < limit; next()) last = key_;
    valid_ = !last.empty();
    if (valid_) seek(last);
  }
  bool valid() const override { return valid_; }
  void next() override {
    skip_row();
    settle();
  }
  std::string_view key() const override { return key_; }
  std::string_view value() const override {
    if (!reference_) return newest_->value();
    return mode_ == ReadMode::kValues ? std::string_view(full_value_) : reference_->rest;
  }
  size_t value_bytes() const override {
    return mode_ == ReadMode::kOutlines && reference_ ? reference_->value_bytes() : value().size();
  }
  uint32_t extend_crc(uint32_t crc) const override {
    return mode_ == ReadMode::kOutlines && reference_ ? reference_->extend_crc(crc) : EngineIterator::extend_crc(crc);
  }
  Status copy_value(char* to) const override {
    return mode_ == ReadMode::kOutlines && reference_ ? read(to) : EngineIterator::copy_value(to);
  }
  Status status() const override { return {}; }
  const Damage& damage() const override { return damage_; }
  const ValueLocation& location() const override { return reference_->location; }

 private:
  // Skips all copies of the current row.
  void skip_row() {
    for (const auto& source : sources_) {
      while (source->valid() && source->key() == key_) source->next();
    }
  }

  // Moves to the next row that is not erased.
  void settle() {
    for (;; skip_row()) {
      newest_ = nullptr;
      for (const auto& source : sources_) {
        if (!source->valid()) continue;
        const int order = newest_ == nullptr ? -1 : compare_keys(source->key(), newest_->key());
        if (order < 0 || (order == 0 && source->sequence() > newest_->sequence())) newest_ = source.get();
      }
      valid_ = newest_ != nullptr && (limit_.empty() || newest_->key() < limit_);
      if (!valid_) return;
      key_ = newest_->key();
      const std::string& unfinished = engine_.unfinished_;
      const bool is_uncommitted = !unfinished.empty() && key_[0] == unfinished[0] && key_ >= unfinished;
      if (!newest_->is_erase() && !is_uncommitted) break;
    }
    reference_ = parse_reference(newest_->value());
    if (!reference_ || mode_ == ReadMode::kOutlines) return;
    full_value_.resize(reference_->value_bytes());
    if (!read(full_value_.data()).ok()) full_value_ = reference_->rest;
  }

  Status read(char* to) const {
    const ValueLocation& location = reference_->location;
    char* const part = reference_->copy_inline_bytes(to);
    if (location.bytes == 0) return {};
    if (const auto found = engine_.parts_.find({location.file, location.offset}); found != engine_.parts_.end()) {
      found->second.copy(part, location.bytes);
      return {};
    }
    damage_ = {engine_.path(value_file_name(location.file)), location.offset, "damaged value"};
    std::unique_ptr<io::File>& file = files_[location.file];
    if (file == nullptr) {
      Result<std::unique_ptr<io::File>> opened = engine_.disk_.open(damage_.path, io::OpenMode::kRead);
      if (opened.ok()) file = std::move(*opened);
      if (!opened.ok()) damage_.what = opened.status().code() == Code::kNotFound ? "missing file" : opened.status().text();
    }
    const Result<size_t> got = file != nullptr ? file->read_at(location.offset, part, location.bytes) : Result<size_t>(0);
    const bool is_intact = got.ok() && *got == location.bytes && base::crc32c({part, location.bytes}) == location.crc;
    if (files_.size() > kOpenValueFilesMax) files_.clear();
    if (is_intact) return {};
    return Status(Code::kDataLoss, damage_.what + " " + damage_.path + " at offset " + std::to_string(damage_.offset));
  }

  const SalvageEngine& engine_;
  const ReadMode mode_;
  const std::string limit_;
  std::vector<std::unique_ptr<Rows>> sources_;
  bool valid_ = false;
  std::string key_;
  Rows* newest_ = nullptr;                                       // the source with the newest copy of the row
  std::optional<Reference> reference_;                           // of that copy
  std::string full_value_;                                       // the full value, if mode_ is kValues
  mutable std::map<uint32_t, std::unique_ptr<io::File>> files_;  // open value files
  mutable Damage damage_;
};

// --- the files ---

struct SalvageEngine::FileListing {
  std::set<uint64_t> logs, manifests;
  std::map<uint64_t, std::string> tables;
  std::map<uint64_t, uint64_t> sizes;  // of tables
};

SalvageEngine::~SalvageEngine() = default;

Result<std::unique_ptr<SalvageEngine>> SalvageEngine::open(io::Disk& disk, const std::string& dir) {
  std::unique_ptr<SalvageEngine> engine(new SalvageEngine(disk, dir));
  if (Status listed = engine->list(); !listed.ok()) return listed;
  return engine;
}

Status SalvageEngine::list() {
  const Result<std::vector<std::string>> listed = disk_.list(dir_);
  if (!listed.ok()) return listed.status();
  FileListing listing;
  for (const std::string& name : *listed) {
    const Result<io::FileInfo> info = disk_.stat(path(name));
    if (info.ok()) size_bytes_ += info->size_bytes;
    const std::string digits = name.substr(name.starts_with("MANIFEST-") ? 9 : 0);
    const uint64_t number = std::strtoull(digits.c_str(), nullptr, 10);
    if (name.starts_with("MANIFEST-")) listing.manifests.insert(number);
    if (is_log_name(name)) listing.logs.insert(number);
    if (!name.ends_with(".ldb") && !name.ends_with(".sst")) continue;
    listing.tables[number] = name;
    if (info.ok()) listing.sizes[number] = info->size_bytes;
  }
  has_manifest_ = read_manifest(listing);
  if (!has_manifest_) {
    runs_.assign(1, {});
    for (const auto& [number, name] : listing.tables) {
      Table table{path(name), number, 0, "", std::string(1, '\xff') + "\xff"};
      const Result<std::unique_ptr<OpenTable>> opened = OpenTable::open(disk_, table.path);
      if (opened.ok() && !(*opened)->blocks().empty()) {
        bool is_repaired = false;
        const std::optional<std::string> block = (*opened)->read((*opened)->blocks().front().location, &is_repaired);
        BlockEntries entries(block ? std::string_view(*block) : std::string_view());
        if (entries.next()) table.first = entries.key();
        if (!(*opened)->unreadable_from()) table.last = (*opened)->blocks().back().last;
      }
      runs_.front().push_back(std::move(table));
    }
  }
  sort_tables();
  read_logs(listing);
  std::string first;
  const Result<bool> unfinished = get(kUnfinishedKey, &first);
  if (unfinished.ok() && *unfinished) unfinished_ = std::move(first);
  return {};
}

// False: the manifest is unusable, so all tables are read.
bool SalvageEngine::read_manifest(const FileListing& listing) {
  const Result<std::string> current = io::read_file(disk_, path("CURRENT"), kCurrentBytesMax);
  std::string name = current.ok() ? current->substr(0, current->find('\n')) : "";
  if (!name.starts_with("MANIFEST-") || !io::exists(disk_, path(name)).ok() || !*io::exists(disk_, path(name))) {
    note_repaired(path("CURRENT"), 0, "CURRENT does not name a manifest");
    if (listing.manifests.empty()) return false;
    name = leveldb_file_name(*listing.manifests.rbegin(), "");
    name.insert(0, "MANIFEST-");
  }
  const Result<std::string> bytes = io::read_file_around_bad_blocks(disk_, path(name), kLogFileBytesMax);
  Manifest manifest;
  RecordReader reader(bytes.ok() ? std::string_view(*bytes) : std::string_view());
  bool any = false, is_valid = true;
  for (; is_valid && reader.next(); any = true) is_valid = manifest.apply(reader.record());
  if (is_valid && reader.broken()) {
    // An unsynced last record can be ignored. If it was in effect, the files will not match the manifest.
    is_valid = listing.logs.contains(manifest.log_number) &&
               std::all_of(manifest.tables.begin(), manifest.tables.end(),
                           [&](const auto& table) { return listing.tables.contains(table.first); });
  }
  if (!any || !is_valid) {
    note_repaired(path(name), reader.start(), "damaged manifest: all tables are read");
    return false;
  }
  log_number_ = manifest.log_number;
  previous_log_number_ = manifest.previous_log_number;
  last_sequence_ = manifest.last_sequence;
  runs_.assign(1, {});
  for (auto& [number, table] : manifest.tables) {
    const auto size = listing.sizes.find(number);
    const bool size_matches = size == listing.sizes.end() || size->second == table.bytes;
    // A table of the wrong size is damaged or is a different table. The right one may exist under another name.
    const auto right = std::find_if(listing.sizes.begin(), listing.sizes.end(), [&, bytes = table.bytes](const auto& file) {
      const auto owner = manifest.tables.find(file.first);
      return file.second == bytes && (owner == manifest.tables.end() || owner->second.bytes != bytes);
    });
    const auto found = listing.tables.find(!size_matches && right != listing.sizes.end() ? right->first : number);
    const std::string file = path(found != listing.tables.end() ? found->second : leveldb_file_name(number, ".ldb"));
    bool is_foreign = false;
    if (!size_matches && right == listing.sizes.end()) {
      const Result<std::unique_ptr<OpenTable>> opened = OpenTable::open(disk_, file);
      is_foreign = opened.ok() && (*opened)->has_index();
    }
    runs_.front().push_back({file, number, table.level, std::move(table.first), std::move(table.last), is_foreign});
  }
  return true;
}

// Groups the tables into as few non-overlapping runs as possible.
void SalvageEngine::sort_tables() {
  std::vector<Table> tables = std::move(runs_.front());
  std::sort(tables.begin(), tables.end(), [](const Table& a, const Table& b) { return a.first < b.first; });
  runs_.clear();
  for (Table& table : tables) {
    const auto run = std::find_if(runs_.begin(), runs_.end(), [&](const auto& one) { return one.back().last < table.first; });
    if (run != runs_.end()) {
      run->push_back(std::move(table));
    } else {
      runs_.emplace_back().push_back(std::move(table));
    }
  }
}

void SalvageEngine::read_logs(const FileListing& listing) {
  std::optional<uint64_t> next_sequence;
  if (has_manifest_ && log_number_ != 0 && !listing.logs.contains(log_number_)) {
    ends_early_ = Damage{log_path(disk_, dir_, log_number_), 0, "missing file"};
    return;
  }
  bool is_contiguous = true;
  for (const uint64_t number : listing.logs) {
    if (has_manifest_ && number < log_number_ && number != previous_log_number_) continue;
    const std::string file = log_path(disk_, dir_, number);
    const Result<io::FileInfo> info = disk_.stat(file);
    if (!is_contiguous && !ends_early_ && info.ok() && info->size_bytes > 0)
      ends_early_ = Damage{file, 0, "writes are missing before it"};
    is_contiguous = is_contiguous && read_log(number, next_sequence);
  }
}

// False: later logs must be ignored.
bool SalvageEngine::read_log(uint64_t number, std::optional<uint64_t>& next_sequence) {
  const std::string file = log_path(disk_, dir_, number);
  const Result<std::string> bytes = io::read_file_around_bad_blocks(disk_, file, kLogFileBytesMax);
  RecordReader reader(bytes.ok() ? std::string_view(*bytes) : std::string_view());
  const auto end_here = [&](std::string what) {
    ends_early_ = Damage{file, reader.start(), std::move(what)};
    return false;
  };
  if (!bytes.ok()) return end_here(std::string(bytes.status().text()));
  while (reader.next()) {
    const std::string_view record = reader.record();
    if (record.size() < kBatchHeaderBytes) return end_here("damaged record");
    uint64_t sequence = base::load_le64(record.data());
    const bool follows = next_sequence ? sequence == *next_sequence : !has_manifest_ || sequence <= last_sequence_ + 1;
    if (!follows) return end_here("writes are missing before it");
    const char* at = record.data() + kBatchHeaderBytes;
    const char* const end = record.data() + record.size();
    const auto take = [&](std::string_view* into) {
      uint64_t size;
      if (!base::take_varint(&at, end, &size) || size > static_cast<uint64_t>(end - at)) return false;
      *into = {at, size};
      at += size;
      return true;
    };
    while (at < end) {
      const bool is_put = *at++ != 0;
      std::string_view key, value;
      if (!take(&key) || (is_put && !take(&value))) return end_here("damaged record");
      log_rows_[std::string(key)] = {sequence++, is_put ? std::optional<std::string>(value) : std::nullopt};
    }
    next_sequence = sequence;
  }
  if (!reader.broken()) return true;
  // A record torn by a power cut was never acknowledged.
  const bool is_torn = !reader.has_later_record([&](std::string_view data) {
    return data.size() >= kBatchHeaderBytes && base::load_le64(data.data()) >= next_sequence.value_or(0);
  });
  return is_torn ? false : end_here("damaged record");
}

void SalvageEngine::add_part(const ValueLocation& location, std::string part) {
  VERIFY(part.size() == location.bytes && base::crc32c(part) == location.crc);
  parts_[{location.file, location.offset}] = std::move(part);
}

void SalvageEngine::add_row(std::string_view key, std::optional<std::string> value) {
  log_rows_[std::string(key)] = {UINT64_MAX, std::move(value)};
}

// --- reports ---

void SalvageEngine::note_lost(const Table& table, uint64_t offset, std::string what, std::string from, std::string to) const {
  bool hides_older = false;
  for (const std::vector<Table>& run : runs_) {
    for (const Table& other : run) {
      if (other.path == table.path || other.first > to || other.last < from) continue;
      hides_older |= !has_manifest_ || other.level > table.level || (table.level == 0 && other.number < table.number);
    }
  }
  const std::lock_guard hold(mutex_);
  lost_.try_emplace(FileOffset(table.path, offset),
                    LostRows{{table.path, offset, std::move(what)}, std::move(from), std::move(to), hides_older});
}

// The newest revisions and the meta rows often share a block, so the damage that loses the last writes also hides how far the
// store had got.
void SalvageEngine::note_corrupt_block(std::string_view block) const {
  const std::string key = row_key(Bucket::kMeta, "consistent_index");
  const std::lock_guard hold(mutex_);
  for (BlockEntries entries(block); entries.next();) {
    if (entries.key() != key || entries.value().size() != sizeof(uint64_t)) continue;
    unverified_index_ = std::max(unverified_index_, base::load_be64(entries.value().data()));
  }
}

uint64_t SalvageEngine::unverified_index() const {
  const std::lock_guard hold(mutex_);
  return unverified_index_;
}

void SalvageEngine::note_repaired(const std::string& path, uint64_t offset, std::string what) const {
  const std::lock_guard hold(mutex_);
  repaired_.try_emplace(FileOffset(path, offset), std::move(what));
}

std::vector<LostRows> SalvageEngine::lost() const {
  const std::lock_guard hold(mutex_);
  std::vector<LostRows> all;
  for (const auto& [location, rows] : lost_) all.push_back(rows);
  return all;
}

std::vector<Damage> SalvageEngine::repaired() const {
  const std::lock_guard hold(mutex_);
  std::vector<Damage> all;
  for (const auto& [location, what] : repaired_) all.push_back({location.first, location.second, what});
  return all;
}

// --- the engine ---

std::unique_ptr<SalvageEngine::OutlineIterator> SalvageEngine::walk() const {
  return std::make_unique<Iterator>(*this, Iterator::ReadMode::kOutlines);
}

Result<bool> SalvageEngine::get(std::string_view key, std::string* value, const EngineSnapshot* /*snapshot*/) const {
  Iterator row(*this, Iterator::ReadMode::kValues, "");
  row.seek(key);
  if (!row.valid() || row.key() != key) return false;
  *value = row.value();
  return true;
}

std::unique_ptr<EngineIterator> SalvageEngine::iterate(const EngineSnapshot* /*snapshot*/) const {
  return std::make_unique<Iterator>(*this, Iterator::ReadMode::kValues);
}

std::unique_ptr<EngineIterator> SalvageEngine::iterate_outlines(const EngineSnapshot* /*snapshot*/) const { return walk(); }

std::shared_ptr<const EngineSnapshot> SalvageEngine::snapshot() const { return std::make_shared<const EmptySnapshot>(); }
Status SalvageEngine::write(const Changes&, bool) { return read_only(); }
Status SalvageEngine::compact(std::string_view, std::string_view) { return read_only(); }

}  // namespace storage
