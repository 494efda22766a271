// The file format of the saved key index, in key order. One file holds the versions of one run of rows; IndexMerge reads a
// chain of files as one. No I/O happens here: the caller supplies read and write functions.
//
//   file         blocks, each readable alone: u32 length, top bit set if compressed | u32 crc32c of the bytes | bytes
//   compressed   the first 512 bytes of the body | snappy of the rest
//   body         records, each: varint bytes shared with the previous key, varint length of the rest, the rest; varint number
//                of versions; varint create revision and version of the first one; for each version: varint main, varint sub,
//                varint size * 4 + flags; varint lease of the newest version, if it has one
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "mvcc/index/key_record.h"
#include "mvcc/index/store_image.h"

namespace mvcc {

inline constexpr size_t kIndexBlockBytes = 1u << 20;

// Identifies a file. The checksum covers all block headers, which hold the checksums of the blocks.
struct IndexDigest {
  uint64_t bytes = 0;
  uint32_t crc = 0;
  friend bool operator==(const IndexDigest&, const IndexDigest&) = default;
};

class IndexWriter {
 public:
  using Write = std::function<base::Status(std::string_view bytes)>;  // appends one block
  // Compression leaves a fifth to a half of the bytes, and costs about a millisecond per MB in each direction.
  IndexWriter(Write write, bool compress, size_t block_bytes = kIndexBlockBytes)
      : write_(std::move(write)), compress_(compress), block_bytes_(block_bytes) {}

  // REQUIRES: keys ascend.
  base::Status add(const KeyRecord& record);
  // Writes the last block.
  base::Status finish();
  const IndexDigest& digest() const { return digest_; }
  uint64_t versions() const { return versions_; }

 private:
  const Write write_;
  const bool compress_;
  const size_t block_bytes_;
  std::string block_;
  std::string last_key_;
  IndexDigest digest_;
  uint64_t versions_ = 0;
};

// Feeds the keys of an image to an IndexWriter incrementally. The image outlives this object.
class ImageCursor {
 public:
  explicit ImageCursor(const StoreImage& image) : at_(image.index.begin()) {}
  bool more() const { return at_.valid(); }
  // Adds up to `count` more keys.
  base::Status add_to(IndexWriter& writer, size_t count);

 private:
  KeyIndex::Cursor at_;
};

// The blocks of one file.
class IndexReader {
 public:
  using Read = std::function<base::Result<size_t>(uint64_t offset, char* into, size_t bytes)>;
  struct Block {
    uint64_t offset = 0;  // of the bytes after the header
    uint32_t bytes = 0;
    bool compressed = false;
    uint32_t crc = 0;
    std::optional<std::string> first_key;  // nullopt if it is too long for the uncompressed part
  };

  // Reads all block headers. kDataLoss: the file does not match `digest`.
  static base::Result<IndexReader> open(Read read, const IndexDigest& digest);
  const std::vector<Block>& blocks() const { return blocks_; }
  // False: the block is unreadable or corrupt.
  bool read(const Block& block, std::string* body) const;

 private:
  explicit IndexReader(Read read) : read_(std::move(read)) {}
  Read read_;
  std::vector<Block> blocks_;
};

// Yields the keys of a chain of files in order, each with the versions that survive a compaction. Any thread.
class IndexMerge {
 public:
  // `files` are oldest first and outlive this object. Only keys in [begin, end) are read; an empty bound means none.
  IndexMerge(const std::vector<IndexReader>& files, int64_t finished_compact, std::string begin = {}, std::string end = {});
  ~IndexMerge();
  IndexMerge(const IndexMerge&) = delete;
  IndexMerge& operator=(const IndexMerge&) = delete;

  // The next record, which the caller must free. Null at the end or when a file is damaged.
  KeyRecord* next();
  // The position in `files` of a file that is corrupt or does not continue the earlier ones.
  std::optional<size_t> damaged() const { return damaged_; }

 private:
  class Source;
  void reposition_first_source();
  void advance();

  const int64_t finished_compact_;
  const std::string end_;
  std::vector<std::unique_ptr<Source>> sources_;  // sorted by current key, then from oldest to newest
  std::optional<size_t> damaged_;
};

}  // namespace mvcc
