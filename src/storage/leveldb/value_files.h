// The long parts of values (long_value.h), each written once, in the order of commits, in files beside LevelDB's tables. What
// belongs to them is in LevelDB itself, in rows that only the engine sees and writes together with the references: so files and
// references are of the same moment after a power cut.
//
//   00000007.values   record, record, ...; what stands behind the size in the ledger is of a commit that never was
//   record            u32 crc32c of the head and key | u32 part bytes | u32 crc32c of the part | u32 key bytes | key | part
//   ledger row        "\xff" "file" u32be number  ->  u64 size | u64 live bytes | u32 last record | u32 its crc
//                     "\xff" "last"               ->  for each first byte of a key: the last key that had a part;
//                                                for 0xff: itself and the next number, u32be. None comes again: an old
//                                                copy of a row may name its file
//
// A file in which nothing lives is written anew when no view needs it any more: to free space and to reserve other holds up
// every sync on the disk. Its old records stand behind the size then. At rest it is removed. What lives in one that is mostly
// dead is moved, by a walk over its records (ValueWalk), to another.
// Threads: one writes; any reads, through a Set.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "io/disk.h"
#include "storage/leveldb/long_value.h"

namespace storage {

// All rows of the ledger begin with this byte, and no others do.
inline constexpr char kLedgerByte = '\xff';
inline constexpr std::string_view kValueFileSuffix = ".values";
// "00000007.values" of 7.
std::string value_file_name(uint32_t number);

struct ValueFilesOptions {
  uint64_t file_bytes = 64u << 20;  // a file is full from here on
  size_t open_files_max = 64;       // for reading
};

class ValueFiles {
 public:
  ValueFiles(io::Disk& disk, std::string dir, const ValueFilesOptions& options);
  ~ValueFiles();

  // --- at the start: each row of the ledger, then the files ---
  base::Status load(std::string_view key, std::string_view row);
  // Checks that the files are there and are those of the ledger; removes what no row knows. kDataLoss names the file.
  base::Status open();

  // --- any thread ---
  // The files of a moment, by number: they stay readable while it lives.
  using Set = std::map<uint32_t, std::shared_ptr<const uint32_t>>;
  using SetPointer = std::shared_ptr<const Set>;
  // Calls `take`, which looks at LevelDB, and returns the files for what it sees.
  template <class Take>
  SetPointer pin(const Take& take) const {
    const std::lock_guard hold(mutex_);
    take();
    return set_;
  }
  // Reads `place.bytes` bytes. kDataLoss names file and offset.
  base::Status read(const Set& set, const ValuePlace& place, char* into) const;
  // On disk, those that only views still need included.
  uint64_t size_bytes() const { return size_bytes_.load(std::memory_order_relaxed); }

  // --- the thread that writes: a round of changes, which ends with committed() or undo() ---
  enum class Source : uint8_t { kNew, kMoved };  // what lived for long goes on living: each has a file of its own
  base::Result<ValuePlace> add(Source source, std::string_view key, std::string_view part);
  // Whether the row of `key` may have a part.
  bool may_have(std::string_view key) const;
  // The row of `key` does not refer to `place` any more.
  void forget(std::string_view key, const ValuePlace& place);
  // Makes what was added durable. Before the references are written.
  base::Status sync();
  using VisitRow = std::function<void(std::string_view key, std::string_view row, bool is_erase)>;
  // What changed in the ledger, to be written together with the references.
  void for_each_change(const VisitRow& visit);
  void committed();
  // The disk had no room for what was added.
  void undo();

  // Between hold and let go, no file is removed: a power cut may bring back rows of before.
  void hold_files(bool yes) { holds_files_ = yes; }
  // Files that nobody needs any more become the next ones, as many bytes as live; others are removed.
  base::Status reuse_or_remove();
  // Removes one that waits to be the next; false: there is none.
  base::Result<bool> remove_spare();

  // --- moving ---
  // A file that is worth moving: the one with the least in it, once the dead bytes are more than `dead_max` and than those that
  // live, divided by `live_divisor`. It takes no more records. nullopt: none is.
  std::optional<uint32_t> choose(uint64_t dead_max, uint64_t live_divisor);
  bool has(uint32_t file) const { return files_.contains(file); }
  // What to walk over, and how much of that is to be moved.
  uint64_t bytes_of(uint32_t file) const;
  uint64_t live_bytes_of(uint32_t file) const;
  std::string path_of(uint32_t file) const;
  // Nothing refers to the file any more.
  void drop(uint32_t file);
  io::Disk& disk() const { return disk_; }

 private:
  struct State {
    uint64_t size = 0;
    uint64_t live = 0;
    uint32_t last_record = 0;
    uint32_t last_crc = 0;
  };
  struct Target {         // of records
    uint32_t number = 0;  // 0: none
    std::unique_ptr<io::File> file;
    bool has_name = false;  // durably
    bool wrote = false;     // since the last sync
    std::string buffer;
    uint64_t written = 0;  // up to where the buffer begins
    uint64_t synced = 0;   // about
  };
  struct Handles;

  base::Status open_target(Target& target);
  static base::Status flush(Target& target);
  State& change(uint32_t file);
  bool is_target(uint32_t file) const;
  void publish(const std::function<void(Set&)>& change);
  base::Status check(uint32_t file, const State& state) const;
  bool has_other_name(uint32_t file) const;

  io::Disk& disk_;
  const std::string dir_;
  const ValueFilesOptions options_;
  std::map<uint32_t, State> files_;
  std::map<uint32_t, std::optional<State>> changed_;  // as they were before the round; nullopt: not there
  std::vector<uint32_t> dropped_;                     // in this round
  std::map<char, std::string> last_keys_;             // by first byte; of kLedgerByte: the next number
  bool last_keys_changed_ = false;
  Target targets_[2];  // by Source
  uint32_t next_number_ = 1;
  bool holds_files_ = false;
  std::atomic<uint64_t> size_bytes_{0};
  const std::unique_ptr<Handles> handles_;

  struct Spare {
    uint32_t number;
    uint64_t size;
  };
  struct Unused {
    std::shared_ptr<const uint32_t> number;  // held by this alone: nobody reads the file any more
    uint64_t size;
  };
  std::vector<Unused> unused_;
  std::vector<Spare> spares_;
  mutable std::mutex mutex_;  // guards set_
  SetPointer set_;
};

// Goes over the records of a file from its beginning.
class ValueWalk {
 public:
  static base::Result<std::unique_ptr<ValueWalk>> open(const ValueFiles& files, uint32_t file);

  // False: the end. kDataLoss names file and offset.
  base::Result<bool> next();
  uint32_t file() const { return file_; }
  std::string_view key() const { return key_; }
  const ValuePlace& place() const { return place_; }

 private:
  ValueWalk(uint32_t file, std::string path, uint64_t end, std::unique_ptr<io::File> opened)
      : file_(file), path_(std::move(path)), end_(end), opened_(std::move(opened)) {}
  base::Result<std::string_view> read(uint64_t offset, size_t bytes);

  const uint32_t file_;
  const std::string path_;
  const uint64_t end_;
  const std::unique_ptr<io::File> opened_;
  uint64_t next_ = 0;
  std::string key_;
  ValuePlace place_;
  std::string window_;
  uint64_t window_at_ = 0;
};

}  // namespace storage
