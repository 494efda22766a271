// The format of all backup files: a header, blocks of bytes, and a digest of both. Holds one block in memory. Blocking.
//
//   magic 8 | header 192 | block ... | last block | SHA-256 of all preceding bytes, 32
//   block:  stored size 4 (highest bit: last block) | size 4 | CRC-32C of the stored bytes 4 | stored bytes
//
// The stored bytes are a zero byte followed by snappy output, or the plain bytes if that is not shorter. Files of the first
// version, and files merged from them, have deflated blocks, which cost up to 60 times as much to write. With a key, the stored
// bytes are encrypted with AES-256-GCM and are 16 bytes longer: the file key is HMAC-SHA-256 of the key and the file's salt,
// the nonce counts blocks, and each block authenticates the header. Integers are little-endian.
#pragma once

#include <cstdint>
#include <future>
#include <memory>
#include <string>
#include <string_view>

#include "backup/keys.h"
#include "backup/object_store.h"
#include "base/ids.h"
#include "base/status.h"
#include "datadir/sha256.h"

namespace backup {

inline constexpr size_t kBlockBytes = 1u << 20;
inline constexpr size_t kDigestBytes = 32;

enum class Kind : uint64_t { kCopy = 1, kChunk = 2, kHeartbeat = 3 };

// Identifies a gapless part of the cluster's log: the term in which it was started, and the entry that it starts after.
struct TimelineId {
  base::Term term;
  base::Index start;
  friend auto operator<=>(const TimelineId&, const TimelineId&) = default;
};

struct Header {
  Kind kind = Kind::kChunk;
  uint64_t cluster_id = 0;
  TimelineId timeline;
  base::Term writer_term;
  // The entries of a chunk. A full copy holds the state after `last`, and its `first` equals `last`.
  base::Index first, last;
  base::Term before_term, last_term;  // of the entry before `first`, and of `last`
  int64_t revision = 0;               // of the store after `last`
  int64_t unix_ms = 0;                // when `last` had been applied
  // Chunk: the digest of the previous chunk, or zeros for the first of a timeline. Full copy: see live/log_fingerprint.h.
  std::string previous = std::string(kDigestBytes, '\0');
  // How many rounds of merging produced this chunk; 0: none.
  uint64_t level = 0;
  // Merged chunk: the digest of its last original chunk, which the next chunk refers to.
  std::string last_chunk_digest = std::string(kDigestBytes, '\0');
  // Rises each time the clock goes back, so `unix_ms` never decreases among a timeline's chunks of one epoch.
  uint64_t clock_epoch = 0;

  friend bool operator==(const Header&, const Header&) = default;
};

// A block as stored, after decryption.
struct Block {
  std::string packed;  // compressed, unless it has `size` bytes
  size_t size = 0;
};

class Writer {
 public:
  Writer(std::unique_ptr<Sink> sink, const Header& header, const Key& key);
  ~Writer();
  // Errors: the sink's; after one the file cannot be finished.
  base::Status append(std::string_view bytes);
  // Appends a block of another file without compressing it again.
  base::Status append(const Block& block);
  // Makes the file durable and visible, and returns its digest.
  base::Result<std::string> finish();
  // Reads `stored` to its end; kDataLoss unless it has exactly the bytes that were written. REQUIRES: finish() returned ok.
  base::Status compare(Source& stored, const std::string& name) const;

 private:
  class Cipher;
  base::Status write(std::string_view bytes);
  base::Status write_block(bool last);
  base::Status write_packed(std::string packed, size_t size, bool last);

  const std::unique_ptr<Sink> sink_;
  std::unique_ptr<Cipher> cipher_;  // null: clear text
  datadir::Sha256 digest_;
  uint32_t crc_ = 0;  // of all bytes given to the sink
  uint64_t size_bytes_ = 0;
  base::Status status_;
  std::string block_;
  friend class Reader;
};

class Reader {
 public:
  // Errors: the source's; kDataLoss with `name` for damage; kFailedPrecondition if its key is missing.
  static base::Result<std::unique_ptr<Reader>> open(std::unique_ptr<Source> source, const std::string& name, const Keys& keys);
  // The header alone, which needs no key and is not authenticated. Sets `key_id`, if given.
  static base::Result<Header> peek(std::unique_ptr<Source> source, const std::string& name, uint32_t* key_id);
  ~Reader();
  uint32_t key_id() const { return key_id_; }
  const Header& header() const { return header_; }
  const std::string& name() const { return name_; }
  // The next bytes, at most kBlockBytes, verified. Empty at the end of the file, whose digest has then been verified.
  base::Result<std::string> next();
  // The same without decompression. The size is 0 at the end of the file.
  base::Result<Block> next_block();
  base::Result<std::string> unpack(Block block) const;
  // The value of `previous` in the next chunk. REQUIRES: the file has been read to its end.
  const std::string& digest() const { return header_.level == 0 ? digest_text_ : header_.last_chunk_digest; }

 private:
  Reader(std::unique_ptr<Source> source, std::string name);
  base::Result<std::string> read_header();  // returns the encoded fields
  base::Result<std::string> read(size_t n);
  base::Status damaged(const std::string& detail) const;

  const std::unique_ptr<Source> source_;
  const std::string name_;
  Header header_;
  uint32_t key_id_ = 0;
  std::unique_ptr<Writer::Cipher> cipher_;
  datadir::Sha256 digest_;
  std::string digest_text_;
  bool ended_ = false;
};

// Reads the next block on another thread while the caller processes the current one.
class ReadAhead {
 public:
  explicit ReadAhead(Reader& reader) : reader_(reader) { begin(); }
  // As Reader::next().
  base::Result<std::string> next();

 private:
  void begin() {
    next_ = std::async(std::launch::async, [this] { return reader_.next(); });
  }

  Reader& reader_;
  std::future<base::Result<std::string>> next_;
};

}  // namespace backup
