// Rows of one of LevelDB's tables, read without LevelDB, which asks a handful of iterators for each row. Only for rows that
// never change once they are written, and that somebody knows to exist: here they are found even if a newer table erases them.
// One thread at a time. Format: LevelDB's doc/table_format.md.
//
//   table   block, block, ..., block of the index, footer
//   block   entry, entry, ..., restarts | u8 compression | u32 masked crc of everything before it
//   entry   varint bytes of the key that are those of the key before, varint others, varint bytes of the value | others | value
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

namespace storage {

// Behind the entries and restarts of a block: how it is compressed, and the checksum.
inline constexpr size_t kBlockTailBytes = 5;

// Whether the checksum of a block is right.
bool is_whole_block(std::string_view block);

struct BlockPlace {
  uint64_t offset = 0;
  size_t bytes = 0;  // with its tail
};
// Where a table has its index; nullopt: the end of the file is damaged.
std::optional<BlockPlace> find_index(const io::File& table);

class LevelDbRows {
 public:
  // Null: the file is gone, damaged or has another form than our tables.
  static std::unique_ptr<LevelDbRows> open(io::Disk& disk, const std::string& path);

  // Goes to the row of `key`. False: it is not here, or cannot be read: LevelDB tells. Cheap for a key right behind the last
  // one, and cheaper than a search by LevelDB for any other.
  bool find(std::string_view key);
  // Until the next call of find() or copy().
  std::string_view value() const { return value_; }
  // Copies the values of `rows`, which ascend, as long as they lie close behind the last one, have the size that is told, and
  // are no references (long_value.h). Returns how many.
  size_t copy(std::span<const KnownRow> rows);

 private:
  struct Block {
    std::string_view last;  // no key in it is above this
    uint64_t offset;
    uint32_t bytes;
  };
  LevelDbRows(std::unique_ptr<io::File> file, std::string index) : file_(std::move(file)), index_(std::move(index)) {}
  bool read_index();
  bool go_to_block(size_t block);
  std::string_view read(const Block& block);
  bool next();
  std::string_view current() const { return {key_, key_bytes_ - kKeyTailBytes}; }  // the key it stands on
  bool is_value() const { return key_[key_bytes_ - kKeyTailBytes] == 1; }

  const std::unique_ptr<io::File> file_;
  const std::string index_;
  std::vector<Block> blocks_;  // views into index_

  static constexpr size_t kKeyTailBytes = 8;
  static constexpr size_t kKeyBytesMax = 64;
  static constexpr size_t kCopiedBytes = 32;  // of a key at once: to copy what there is costs more
  size_t block_ = 0;
  const char* next_ = nullptr;             // in the block: behind the entry it stands on,
  const char* end_ = nullptr;              // and behind the last
  char key_[kKeyBytesMax + kCopiedBytes];  // of that entry, and room
  size_t key_bytes_ = 0;                   // 0: it stands on none
  std::string_view value_;

  struct Free {
    void operator()(char* memory) const { std::free(memory); }
  };
  std::unique_ptr<char, Free> window_;  // bytes of the file, read at once,
  size_t window_room_ = 0;
  char* window_data_ = nullptr;  // which begin there
  uint64_t window_at_ = 0;
  size_t window_bytes_ = 0;
  uint64_t read_to_ = 0;  // behind the block read last
};

}  // namespace storage
