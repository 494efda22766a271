#include "storage/leveldb/leveldb_log.h"

#include <algorithm>
#include <functional>
#include <optional>
#include <set>
#include <tuple>
#include <vector>

#include "base/bytes.h"
#include "base/log.h"
#include "storage/leveldb/left_over.h"
#include "storage/leveldb/leveldb_handle.h"
#include "storage/leveldb/leveldb_records.h"
#include "storage/leveldb/value_files.h"

namespace storage {

using base::Code;
using base::Result;
using base::Status;

namespace {

constexpr uint64_t kSequenceStepMax = 1ULL << 40;

std::vector<std::string> find_split_keys(const Manifest& manifest) {
  std::vector<const Manifest::Table*> tables;
  for (const auto& [number, table] : manifest.tables) {
    if (table.level > 0) tables.push_back(&table);  // tables of level 0 may overlap, and LevelDB merges them together
  }
  std::sort(tables.begin(), tables.end(), [](const Manifest::Table* a, const Manifest::Table* b) {
    return std::tie(a->level, a->first, a->last) < std::tie(b->level, b->first, b->last);
  });
  std::vector<std::string> keys;
  for (size_t i = 1; i < tables.size(); ++i) {
    if (tables[i - 1]->level == tables[i]->level && tables[i - 1]->last == tables[i]->first) keys.push_back(tables[i]->first);
  }
  return keys;
}

class Checker {
 public:
  Checker(io::Disk& disk, std::string dir) : disk_(disk), dir_(std::move(dir)) {}

  Result<LevelDbFiles> run() {
    if (Status listed = list(); !listed.ok()) return listed;
    if (names_.count("CURRENT") == 0) return check_new();
    if (Status done = read_manifest(); !done.ok()) return done;
    Result<std::vector<std::string>> left_over = find_left_over(disk_, dir_, names_, manifest_name_, manifest_);
    if (!left_over.ok()) return left_over.status();
    for (const std::string& name : *left_over) names_.erase(name);
    if (Status done = check_tables(); !done.ok()) return done;
    if (Status done = read_logs(); !done.ok()) return done;
    if (Status done = truncate_torn_records(); !done.ok()) return done;
    if (Status done = free_space_if_low(); !done.ok()) return done;
    const Result<uint64_t> bytes = sum_sizes();
    if (!bytes.ok()) return bytes.status();
    LevelDbFiles files{*bytes, manifest_.order, find_split_keys(manifest_), {}, std::move(*left_over)};
    for (const auto& [number, table] : manifest_.tables) files.tables.push_back(path(table_name(number)));
    return files;
  }

  Status check_format() {
    const Status read = list().ok() ? read_manifest() : Status();
    return read.code() == Code::kFailedPrecondition ? read : Status();
  }

 private:
  struct TornRecord {
    std::string path;
    uint64_t offset = 0, bytes = 0;
  };

  std::string path(const std::string& name) const { return io::join(dir_, name); }
  std::string table_name(uint64_t number) const {
    const std::string old_name = leveldb_file_name(number, ".sst"), name = leveldb_file_name(number, ".ldb");
    return names_.contains(old_name) && !names_.contains(name) ? old_name : name;
  }
  std::string log_name(uint64_t number) const {
    return leveldb_file_name(number, names_.contains(leveldb_file_name(number, kOldLogSuffix)) ? kOldLogSuffix : kLogSuffix);
  }

  Status list() {
    const Result<std::vector<std::string>> names = disk_.list(dir_);
    if (names.ok()) names_.insert(names->begin(), names->end());
    return names.status();
  }

  // A database whose creation was interrupted has only a manifest.
  Result<LevelDbFiles> check_new() const {
    for (const std::string& name : names_) {
      if (name.ends_with(".ldb") || name.ends_with(".sst") || is_log_name(name)) {
        return leveldb_data_loss("file CURRENT is missing in " + dir_ + " though there is data (" + name + ")");
      }
    }
    return LevelDbFiles();
  }

  // Notes a torn record for truncate_torn_records(). If valid records follow it, the file is corrupt instead.
  Status handle_broken_record(const RecordReader& reader, const std::string& name, uint64_t file_bytes,
                              const std::function<bool(std::string_view)>& plausible) {
    const std::string where = path(name) + " at offset " + std::to_string(reader.start());
    if (reader.has_later_record(plausible)) {
      return leveldb_data_loss("damaged record in " + where + ", although later records were synced");
    }
    torn_records_.push_back({path(name), reader.start(), file_bytes - reader.start()});
    return {};
  }

  // Runs only after all checks have passed. A later check may show that the record was synced and is corrupt, and then the next
  // start and salvage must still find it.
  Status truncate_torn_records() {
    for (const TornRecord& torn : torn_records_) {
      base::log::warn("cut off a torn record at the end of a database log",
                      {{"path", torn.path}, {"offset", torn.offset}, {"bytes", torn.bytes}});
      Result<std::unique_ptr<io::File>> file = disk_.open(torn.path, io::OpenMode::kReadWrite);
      if (!file.ok()) return file.status();
      if (Status done = (*file)->truncate(torn.offset); !done.ok()) return done;
      if (Status done = (*file)->sync(); !done.ok()) return done;
    }
    return {};
  }

  Status read_manifest() {
    const Result<io::FileInfo> info = disk_.stat(path("CURRENT"));
    if (info.ok() && info->size_bytes > kCurrentBytesMax) return leveldb_data_loss("damaged file " + path("CURRENT"));
    const Result<std::string> current = io::read_file(disk_, path("CURRENT"), kCurrentBytesMax);
    if (!current.ok()) return current.status();
    if (!current->starts_with("MANIFEST-") || current->back() != '\n')
      return leveldb_data_loss("damaged file " + path("CURRENT"));
    const std::string name = current->substr(0, current->size() - 1);
    if (names_.count(name) == 0) return leveldb_data_loss("file " + path(name) + " is missing");
    manifest_name_ = name;
    const Result<std::string> bytes = io::read_file(disk_, path(name), kLogFileBytesMax);
    if (!bytes.ok()) return bytes.status();
    RecordReader reader(*bytes);
    bool any = false;
    for (; reader.next(); any = true) {
      const bool is_edit = manifest_.apply(reader.record());
      // Before any other finding: a later format may have other files and records.
      const std::string& format = manifest_.order;
      if (!format.empty() && format != kStoreFormat1 && format != kStoreFormat2 && format != kStoreFormat3 &&
          format != kStoreFormat4) {
        return Status(Code::kFailedPrecondition, "cannot open the store " + dir_ + " with this version of etcd: " + format);
      }
      if (!is_edit) {
        return leveldb_data_loss("not a version edit in " + path(name) + " at offset " + std::to_string(reader.start()));
      }
    }
    // The first record was synced before CURRENT named the file.
    if (!any) return leveldb_data_loss("damaged record in " + path(name) + " at offset 0");
    if (!reader.broken()) return {};
    return handle_broken_record(reader, name, bytes->size(), [](std::string_view data) { return !data.empty(); });
  }

  Status check_tables() const {
    for (const auto& [number, table] : manifest_.tables) {
      const std::string name = table_name(number);
      if (names_.count(name) == 0) return leveldb_data_loss("file " + path(name) + " is missing");
      const Result<io::FileInfo> info = disk_.stat(path(name));
      if (!info.ok()) return info.status();
      if (info->size_bytes != table.bytes) {
        return leveldb_data_loss("file " + path(name) + " has " + std::to_string(info->size_bytes) + " bytes instead of " +
                                 std::to_string(table.bytes));
      }
    }
    return {};
  }

  // LevelDB deletes unused tables only after its first writes. On a full disk those writes would fail, because the output of a
  // compaction that ran out of space has taken all of it.
  Status free_space_if_low() {
    if (!is_disk_crowded(disk_, dir_)) return {};
    for (auto name = names_.begin(); name != names_.end();) {
      const bool is_unused = name->ends_with(".ldb") && !manifest_.tables.contains(std::strtoull(name->c_str(), nullptr, 10));
      if (is_unused) {
        if (Status done = disk_.unlink(path(*name)); !done.ok()) return done;
      }
      name = is_unused ? names_.erase(name) : std::next(name);
    }
    return {};
  }

  Status read_logs() {
    std::vector<uint64_t> numbers;
    for (const std::string& name : names_) {
      if (!is_log_name(name) || name != log_name(std::strtoull(name.c_str(), nullptr, 10))) continue;
      const uint64_t number = std::strtoull(name.c_str(), nullptr, 10);
      if (number >= manifest_.log_number || number == manifest_.previous_log_number) numbers.push_back(number);
    }
    std::sort(numbers.begin(), numbers.end());
    if (manifest_.log_number != 0 && std::find(numbers.begin(), numbers.end(), manifest_.log_number) == numbers.end()) {
      return leveldb_data_loss("file " + path(log_name(manifest_.log_number)) + " is missing");
    }
    for (const uint64_t number : numbers) {
      if (Status done = read_log(log_name(number)); !done.ok()) return done;
    }
    if (next_sequence_.has_value() && *next_sequence_ <= manifest_.last_sequence) {
      return leveldb_data_loss("the logs in " + dir_ + " end before sequence " + std::to_string(manifest_.last_sequence));
    }
    return {};
  }

  Status read_log(const std::string& name) {
    const Result<std::string> bytes = io::read_file(disk_, path(name), kLogFileBytesMax);
    if (!bytes.ok()) return bytes.status();
    // A new log starts only after the last write to the previous one was synced.
    if (!torn_log_.empty() && !bytes->empty()) {
      return leveldb_data_loss("damaged record in " + path(torn_log_) + ", though " + path(name) + " has data");
    }
    RecordReader reader(*bytes);
    while (reader.next()) {
      const std::string where = path(name) + " at offset " + std::to_string(reader.start());
      if (reader.record().size() < kBatchHeaderBytes) return leveldb_data_loss("not a write batch in " + where);
      const uint64_t sequence = base::load_le64(reader.record().data());
      const uint64_t count = base::load_le32(reader.record().data() + 8);
      const bool follows = next_sequence_.has_value() ? sequence == *next_sequence_ : sequence <= manifest_.last_sequence + 1;
      if (!follows) return leveldb_data_loss("writes are missing before " + where);
      next_sequence_ = sequence + count;
    }
    if (!reader.broken()) return {};
    torn_log_ = name;
    const uint64_t lowest = next_sequence_.value_or(0);
    return handle_broken_record(reader, name, bytes->size(), [lowest](std::string_view data) {
      if (data.size() < kBatchHeaderBytes) return false;
      const uint64_t sequence = base::load_le64(data.data());
      return sequence >= lowest && sequence - lowest < kSequenceStepMax;
    });
  }

  Result<uint64_t> sum_sizes() const {
    uint64_t sum = 0;
    for (const std::string& name : names_) {
      if (name.ends_with(kValueFileSuffix)) continue;  // ValueFiles counts these
      if (name.find(kLeftOverInfix) != std::string::npos) continue;
      const Result<io::FileInfo> info = disk_.stat(path(name));
      if (!info.ok()) return info.status();
      sum += info->size_bytes;
    }
    return sum;
  }

  io::Disk& disk_;
  const std::string dir_;
  std::set<std::string> names_;
  std::string manifest_name_;
  Manifest manifest_;
  std::optional<uint64_t> next_sequence_;
  std::string torn_log_;
  std::vector<TornRecord> torn_records_;
};

}  // namespace

Status check_store_format(io::Disk& disk, const std::string& dir) { return Checker(disk, dir).check_format(); }

Result<LevelDbFiles> check_leveldb(io::Disk& disk, const std::string& dir) { return Checker(disk, dir).run(); }

bool is_disk_crowded(io::Disk& disk, const std::string& dir) {
  const Result<uint64_t> available = disk.free_bytes(dir);
  return available.ok() && *available < kCrowdedDiskBytes;
}

}  // namespace storage
