// Reads rows directly from one LevelDB table, bypassing LevelDB's stack of iterators. Use it only for immutable rows that are
// known to exist: a row is found here even if a newer table deletes it.
// One thread at a time. Format: LevelDB's doc/table_format.md.
//
//   table   block, block, ..., block of the index, footer
//   block   entry, entry, ..., restarts | u8 compression | u32 masked crc of everything before it
//   entry   varint shared key bytes, varint unshared key bytes, varint value bytes | unshared key bytes | value
//   key     key of the row | u64le sequence << 8 | kind
#pragma once

#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "io/disk.h"
#include "storage/engine.h"
#include "storage/leveldb/leveldb_records.h"

namespace storage {

// A block's trailer: the compression type and the checksum.
inline constexpr size_t kBlockTailBytes = 5;

// Whether the checksum of a block matches.
bool has_valid_block_checksum(std::string_view block);

struct BlockLocation {
  uint64_t offset = 0;
  size_t bytes = 0;  // including the trailer
};
// The location of a table's index block; nullopt if the footer is corrupt.
std::optional<BlockLocation> find_index(const io::File& table);

class LevelDbRows {
 public:
  // Null: the file is missing, corrupt or of an unexpected format.
  static std::unique_ptr<LevelDbRows> open(io::Disk& disk, const std::string& path);

  // Moves to the row of `key`. False: it is absent or unreadable, so ask LevelDB. Very cheap for a key just after the last
  // one, and cheaper than LevelDB for any other.
  bool find(std::string_view key);
  // Valid until the next call of find() or copy().
  std::string_view value() const { return value_; }
  // Copies the values of `rows` while they are in this table, have the expected size and are not references
  // (long_value.h). Returns the number copied.
  size_t copy(std::span<const KnownRow> rows);

 private:
  struct Block {
    std::string_view last;  // an upper bound of its keys
    uint64_t offset;
    uint32_t bytes;
  };
  LevelDbRows(std::unique_ptr<io::File> file, std::string index) : file_(std::move(file)), index_(std::move(index)) {}
  bool read_index();
  bool go_to_block(size_t block);
  std::string_view read(const Block& block);
  bool next();
  std::string_view current() const { return {key_, key_bytes_ - kKeyTailBytes}; }  // the current key
  bool is_value() const { return key_[key_bytes_ - kKeyTailBytes] == 1; }

  const std::unique_ptr<io::File> file_;
  const std::string index_;
  std::vector<Block> blocks_;  // views into index_

  static constexpr size_t kKeyBytesMax = 64;
  static constexpr size_t kCopiedBytes = 32;  // keys are copied with this fixed size, which is faster
  size_t block_ = 0;
  const char* next_ = nullptr;             // after the current entry
  const char* end_ = nullptr;              // after the block's last entry
  char key_[kKeyBytesMax + kCopiedBytes];  // the current key, with slack
  size_t key_bytes_ = 0;                   // 0: no current entry
  std::string_view value_;

  struct Free {
    void operator()(char* memory) const { std::free(memory); }
  };
  std::unique_ptr<char, Free> window_;  // read-ahead buffer
  size_t window_capacity_ = 0;
  char* window_data_ = nullptr;  // where the file's bytes begin in it
  uint64_t window_at_ = 0;
  size_t window_bytes_ = 0;
  uint64_t read_to_ = 0;   // the end of the last block read
  uint64_t run_from_ = 0;  // where the run of nearly adjacent blocks began
};

}  // namespace storage
