// The blocks of LevelDB's tables. Format: LevelDB's doc/table_format.md.
//
//   table   block, block, ..., block of the index, footer
//   block   entry, entry, ..., restarts | u8 compression | u32 masked crc of everything before it
//   entry   varint shared key bytes, varint unshared key bytes, varint value bytes | unshared key bytes | value
//   key     key of the row | u64le sequence << 8 | kind
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>

#include "io/disk.h"
#include "storage/leveldb/leveldb_records.h"

namespace storage {

// A block's trailer: the compression type and the checksum.
inline constexpr size_t kBlockTailBytes = 5;

// Whether the checksum of a block matches.
bool has_valid_block_checksum(std::string_view block);
// Whether these are the last bytes of a table, which have no checksum.
bool is_table_footer(std::string_view bytes);

struct BlockLocation {
  uint64_t offset = 0;
  size_t bytes = 0;  // including the trailer
};
// The location of a table's index block; nullopt if the footer is corrupt.
std::optional<BlockLocation> find_index(const io::File& table);

// Walks over the entries of a block.
class BlockCursor {
 public:
  // Stands before the first entry of `block`, which must stay alive. False: it is corrupt or compressed.
  bool open(std::string_view block);
  // False at the end or at a malformed entry; the cursor then stays where it is.
  bool next();
  // The key of the row. Only its first kKeyBytesMax bytes, which is more than any revision has.
  std::string_view key() const { return {key_.data(), std::min(key_bytes_ - kKeyTailBytes, kKeyBytesMax)}; }
  std::string_view value() const { return value_; }
  // False for a deletion, and for a key that is cut.
  bool is_put() const { return key().size() < kKeyBytesMax && key_[key().size()] == 1; }

 private:
  static constexpr size_t kKeyBytesMax = 32;
  const char *next_ = nullptr, *end_ = nullptr;
  std::array<char, 2 * kKeyBytesMax> key_{};  // with slack, because a copy of a fixed size is faster
  size_t key_bytes_ = 0;
  std::string_view value_;
};

}  // namespace storage
