// The value log: append-only files beside LevelDB's tables that hold the long parts of values (long_value.h) in commit order.
// Their bookkeeping, the ledger, is in LevelDB rows that only the engine sees.
//
//   00000007.values   record, record, ...; bytes after the size in the ledger are unused
//   record            u32 crc32c of the rest of the header and the key | u32 part bytes | u32 crc32c of the part |
//                     u32 key bytes | key | part
//   ledger row        "\xff" "file" u32be number  ->  u64 size | u64 live bytes | u32 offset of the last record | u32 its crc
//                     "\xff" "last"               ->  for each first byte of a key: the highest key that had a part;
//                                                     for 0xff: that byte and the next file number, u32be
//
// Invariants, which the code VERIFYs:
// 1. A record is durable before any row refers to it. Rows and ledger change in one write, so they agree after a power cut.
// 2. A file's live bytes are those of the records that rows refer to. The file leaves the ledger in the write that removes the
//    last reference.
// 3. A file that is being collected (value_mover.h) takes no new records.
// 4. A file is overwritten or deleted only when it has left the ledger and no view can read it. Its number is never reused,
//    because an old copy of a row may still name it.
//
// Empty files are recycled, since freeing and allocating space delays every sync on the disk. An idle member deletes them.
// Threads: one writes; any thread reads, through a Set.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "io/disk.h"
#include "io/read_window.h"
#include "storage/leveldb/leveldb_engine.h"
#include "storage/leveldb/long_value.h"

namespace storage {

// Only the engine's own rows, such as the ledger, begin with this byte.
inline constexpr char kLedgerByte = '\xff';
inline constexpr std::string_view kValueFileSuffix = ".values";
// "00000007.values" for 7.
std::string value_file_name(uint32_t number);

class ValueFiles {
 public:
  ValueFiles(io::Disk& disk, std::string dir, const LevelDbOptions& options);
  ~ValueFiles();

  // --- opening: load() each ledger row, then open() ---
  base::Status load(std::string_view key, std::string_view row);
  // Checks each file against the ledger and deletes unlisted files. A file that does not match is accepted, and collected
  // first, if only its last record is damaged or `verify_live` can read all its live values. Otherwise kDataLoss names it.
  // With a `left_over_suffix` (left_over.h), unlisted files are renamed instead.
  base::Status open(const std::function<base::Status(uint32_t file)>& verify_live, const std::string& left_over_suffix);
  // See LevelDbEngine::check_value_files.
  std::vector<std::string> check_records();

  // --- any thread ---
  // The files of one moment, by number. They stay readable while the set lives.
  using Set = std::map<uint32_t, std::shared_ptr<const uint32_t>>;
  using SetPointer = std::shared_ptr<const Set>;
  // Calls `pin_rows`, which pins a state of LevelDB, and returns the files that this state refers to.
  template <class PinRows>
  SetPointer pin(const PinRows& pin_rows) const {
    const std::lock_guard hold(mutex_);
    pin_rows();
    return set_;
  }
  // For a reader of many values, which lie in the order of their revisions.
  struct Window {
    uint32_t file = 0;
    io::ReadWindow bytes;
  };
  // Reads `location.bytes` bytes. kDataLoss names the file and offset.
  base::Status read(const Set& set, const ValueLocation& location, char* into, Window* window = nullptr) const;
  // Writes the record of `key` over its damaged bytes. kNotFound unless `part` is what `location` refers to.
  base::Status rewrite(const Set& set, const ValueLocation& location, std::string_view key, std::string_view part) const;
  // Bytes on disk, including files that only views still need.
  uint64_t size_bytes() const { return size_bytes_.load(std::memory_order_relaxed); }

  // --- the thread that writes: a round of changes, which ends with committed() or roll_back() ---
  enum class Source : uint8_t { kNew, kMoved };  // each has its own file, since values that survived GC tend to live long
  base::Result<ValueLocation> add(Source source, std::string_view key, std::string_view part);
  // False if the row of `key` certainly has no part here.
  bool may_have(std::string_view key) const;
  // The row of `key` no longer refers to `location`.
  void release(std::string_view key, const ValueLocation& location);
  // Makes the added records durable.
  base::Status sync();
  using VisitRow = std::function<void(std::string_view key, std::string_view row, bool is_erase)>;
  // Visits the changed ledger rows, to be written together with the references. REQUIRES: sync() since the last add().
  void for_each_change(const VisitRow& visit);
  void committed();
  // Rolls the round back. REQUIRES: none of it was written to LevelDB.
  void roll_back();

  // While held, no file is recycled or deleted, because a power cut may bring back older rows.
  void hold_files(bool hold) { holds_files_ = hold; }
  // Keeps unused files as spares, up to the size of the live data and while the disk has room, and deletes the rest.
  base::Status reuse_or_remove();
  // Deletes one spare; false if there is none.
  base::Result<bool> remove_spare();
  // The same for one slice of a spare. With the mount option `discard`, syncs of the WAL wait for what is freed.
  base::Result<bool> shrink_spare();
  // Whether a view keeps a file that has left the ledger.
  bool has_old_readers() const;
  // Deletes all spares, and cuts each file to its size in the ledger: a recycled one has old records behind that.
  base::Status remove_unused_bytes();

  // --- garbage collection ---
  // Makes each file with a dead record due, and stops appending to it.
  void mark_garbage();
  // The same for a file with a bad block.
  void mark_damaged(uint32_t file);
  // Picks the file to collect and stops appending to it. Damaged and marked files come first. Otherwise it is the file with the
  // smallest live fraction, once the dead bytes exceed both `dead_max` and the live bytes divided by `live_divisor`.
  std::optional<uint32_t> choose_gc_victim(uint64_t dead_max, uint64_t live_divisor);
  // A live value of the file cannot be read. It is not chosen again until no other file is left to collect.
  void pass_over(uint32_t file) { passed_over_.insert(file); }
  bool is_passed_over(uint32_t file) const { return passed_over_.contains(file); }
  bool has(uint32_t file) const { return files_.contains(file); }
  bool takes_records(uint32_t file) const;
  uint64_t bytes_of(uint32_t file) const;
  uint64_t live_bytes_of(uint32_t file) const;
  std::string path_of(uint32_t file) const;
  // No row refers to the file once this round is written.
  void drop(uint32_t file);
  io::Disk& disk() const { return disk_; }
  const LevelDbOptions& options() const { return options_; }

 private:
  struct State {
    uint64_t size = 0;
    uint64_t live = 0;
    uint32_t last_record = 0;
    uint32_t last_crc = 0;
  };
  struct Target {         // a file that takes records
    uint32_t number = 0;  // 0: none
    std::unique_ptr<io::File> file;
    bool is_name_durable = false;  // its directory entry is durable
    bool is_dirty = false;         // written since the last sync
    std::string buffer;
    uint64_t written = 0;    // the offset at which the buffer begins
    uint64_t synced = 0;     // approximate
    uint64_t old_bytes = 0;  // the file's size when it was opened; a recycled file is longer than its records
  };
  struct HandleCache;

  base::Status open_target(Target& target);
  base::Status avoid_bad_end(Target& target);
  static base::Status append(Target& target, std::string_view bytes);
  static base::Status flush(Target& target);
  void stop_appending_to(uint32_t file);
  State& change(uint32_t file);
  void publish(const std::function<void(Set&)>& change);
  base::Status check(uint32_t file, const State& state) const;
  base::Status check_records_of(uint32_t file) const;
  bool is_hard_linked(uint32_t file) const;

  io::Disk& disk_;
  const std::string dir_;
  const LevelDbOptions options_;
  std::map<uint32_t, State> files_;
  std::map<uint32_t, std::optional<State>> changed_;  // the states before the round; nullopt: a new file
  std::vector<uint32_t> dropped_;                     // in this round
  std::map<char, std::string> last_keys_;             // by first byte; under kLedgerByte, the next file number
  std::set<uint32_t> due_;                            // damaged or marked
  std::set<uint32_t> passed_over_;
  bool last_keys_changed_ = false;
  Target targets_[2];  // by Source
  uint32_t next_number_ = 1;
  bool holds_files_ = false;
  std::atomic<uint64_t> size_bytes_{0};
  const std::unique_ptr<HandleCache> handles_;

  struct Spare {
    uint32_t number;
    uint64_t size;
  };
  struct Unused {
    std::shared_ptr<const uint32_t> number;  // no view can read the file once this is the only reference
    uint64_t size;
  };
  std::vector<Unused> unused_;
  std::vector<Spare> spares_;
  mutable std::mutex mutex_;  // guards set_
  SetPointer set_;
};

// Iterates over the record headers of a file.
class ValueFileScanner {
 public:
  static base::Result<std::unique_ptr<ValueFileScanner>> open(const ValueFiles& files, uint32_t file);

  // False at the end. kDataLoss names the file and offset.
  base::Result<bool> next();
  std::string_view key() const { return key_; }
  const ValueLocation& location() const { return location_; }

 private:
  ValueFileScanner(uint32_t file, std::string path, uint64_t end, size_t window_bytes, std::unique_ptr<io::File> opened)
      : file_(file), path_(std::move(path)), end_(end), window_bytes_(window_bytes), opened_(std::move(opened)) {}
  base::Result<std::string_view> read(uint64_t offset, size_t bytes);

  const uint32_t file_;
  const std::string path_;
  const uint64_t end_;
  const size_t window_bytes_;
  const std::unique_ptr<io::File> opened_;
  uint64_t next_ = 0;
  std::string key_;
  ValueLocation location_;
  std::string window_;
  uint64_t window_at_ = 0;
};

}  // namespace storage
