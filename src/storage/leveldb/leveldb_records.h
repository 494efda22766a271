// The records of LevelDB's logs and manifests, and the state that a manifest describes. Formats: LevelDB's doc/log_format.md
// and impl.md; db/version_edit.cc for the manifest's fields. Pure.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>

namespace storage {

// In logs and tables, a row's key is followed by u64le sequence << 8 | type.
inline constexpr size_t kKeyTailBytes = 8;
// The value of this row is the first key of a write_ahead() whose write() has not come yet.
inline constexpr std::string_view kUnfinishedKey = "\xffunfinished";

// LevelDB masks stored checksums, because a CRC over data with embedded CRCs is weak.
inline constexpr uint32_t kCrcOffset = 0xa282ead8u;
constexpr uint32_t masked_crc(uint32_t crc) { return (crc >> 15 | crc << 17) + kCrcOffset; }
constexpr uint32_t unmasked_crc(uint32_t masked) { return (masked - kCrcOffset) >> 17 | (masked - kCrcOffset) << 15; }

inline constexpr size_t kRecordBlockBytes = 32768;
inline constexpr uint64_t kLogFileBytesMax = 4ULL << 30;
inline constexpr size_t kCurrentBytesMax = 256;
inline constexpr size_t kBatchHeaderBytes = 12;  // header of a log record: u64 sequence, u32 count

// The records of a log or manifest, joined from fragments.
class RecordReader {
 public:
  explicit RecordReader(std::string_view file, size_t from = 0) : file_(file), at_(from) {}

  // False at the end or at a break.
  bool next();
  std::string_view record() const { return joined_; }
  size_t start() const { return start_; }  // of the record, or of the broken one
  bool broken() const { return broken_; }
  // Whether a record starts after the broken one: a valid first fragment that `plausible` accepts.
  bool has_later_record(const std::function<bool(std::string_view)>& plausible) const;

 private:
  const std::string_view file_;
  size_t at_;
  size_t start_ = 0;
  bool broken_ = false;
  std::string joined_;
};

struct Manifest {
  struct Table {
    uint64_t bytes = 0;
    uint64_t level = 0;
    std::string first, last;  // keys of rows
  };
  std::string order;
  uint64_t log_number = 0;
  uint64_t previous_log_number = 0;
  uint64_t last_sequence = 0;
  std::map<uint64_t, Table> tables;  // by number

  // Applies one manifest record; false if it is malformed.
  bool apply(std::string_view edit);
};

// LevelDB names its logs "000007.log", which clean-up jobs delete. Stores before format 3 have such files.
inline constexpr std::string_view kLogSuffix = ".recent", kOldLogSuffix = ".log";
inline bool is_log_name(std::string_view name) { return name.ends_with(kLogSuffix) || name.ends_with(kOldLogSuffix); }

// "000007.ldb" for 7 and ".ldb".
std::string leveldb_file_name(uint64_t number, std::string_view suffix);

}  // namespace storage
