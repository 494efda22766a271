// The form of all backup files: a header, blocks of bytes, a digest over all of it. Flat memory: a block at a time. Blocking.
//
//   magic 8 | header 192 | block ... | last block | SHA-256 of everything before, 32
//   block:  stored size 4 (highest bit: the last one) | size 4 | CRC-32C of what is stored 4 | stored bytes
//
// What is stored is a zero byte and what snappy made of the bytes, or they themselves where that is not shorter. Deflating them
// cost up to 60 times as much, which every put felt; files of the first version have such blocks, and so has what is merged
// from them. With a key it is AES-256-GCM of that, 16 bytes longer: the key is HMAC-SHA-256 of the key file's and a salt of the
// file, the nonce counts blocks, and the header is authenticated with each. Little-endian.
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

enum class Kind : uint64_t { kBase = 1, kPiece = 2 };

// A stretch of the cluster's log without a gap: its first leader's term, and the entry it begins behind. No two have the same.
struct LineId {
  base::Term term;
  base::Index behind;
  friend auto operator<=>(const LineId&, const LineId&) = default;
};

struct Header {
  Kind kind = Kind::kPiece;
  uint64_t cluster_id = 0;
  LineId line;
  base::Term writer_term;
  // Entries in a piece; a base holds the state behind `last`, and `first` is the same.
  base::Index first, last;
  base::Term before_term, last_term;  // of the entry before `first`, and of `last`
  int64_t revision = 0;               // of the store behind `last`
  int64_t unix_ms = 0;                // when `last` had been applied
  std::string previous =
      std::string(kDigestBytes, '\0');  // digest of the piece before; zeros: the first of its line, or a base
  // How often pieces were merged into this one; 0: it is as it was first written.
  uint64_t level = 0;
  // Of a merged one: the digest that the last of them had, which the piece behind it names.
  std::string stands_for = std::string(kDigestBytes, '\0');
  // Among pieces of a line that have the same number here, `unix_ms` never falls from one to the next; it does where the number
  // rises. 0: older versions wrote none.
  uint64_t clock_epoch = 0;

  friend bool operator==(const Header&, const Header&) = default;
};

// As it is in a file, but not encrypted.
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
  // The bytes of a block of another file, which are not compressed again.
  base::Status append(const Block& block);
  // The file is there when this returns ok: its digest.
  base::Result<std::string> finish();

 private:
  class Cipher;
  base::Status write(std::string_view bytes);
  base::Status write_block(bool last);
  base::Status write_packed(std::string packed, size_t size, bool last);

  const std::unique_ptr<Sink> sink_;
  std::unique_ptr<Cipher> cipher_;  // null: clear text
  datadir::Sha256 digest_;
  base::Status status_;
  std::string block_;
  friend class Reader;
};

class Reader {
 public:
  // Errors: the source's; kDataLoss with `name` for damage; kFailedPrecondition: no key for it.
  static base::Result<std::unique_ptr<Reader>> open(std::unique_ptr<Source> source, const std::string& name, const Keys& keys);
  ~Reader();
  const Header& header() const { return header_; }
  const std::string& name() const { return name_; }
  // The next bytes, at most kBlockBytes, checked; empty: that was all, and the digest is right.
  base::Result<std::string> next();
  // The same, as it is in the file; of size 0: that was all.
  base::Result<Block> next_block();
  base::Result<std::string> unpack(Block block) const;
  // What the piece behind this one names as the one before. REQUIRES: next() has returned nothing.
  const std::string& digest() const { return header_.level == 0 ? digest_text_ : header_.stands_for; }

 private:
  Reader(std::unique_ptr<Source> source, std::string name);
  base::Status read_header(const Keys& keys);
  base::Result<std::string> read(size_t n);
  base::Status damaged(const std::string& what) const;

  const std::unique_ptr<Source> source_;
  const std::string name_;
  Header header_;
  std::unique_ptr<Writer::Cipher> cipher_;
  datadir::Sha256 digest_;
  std::string digest_text_;
  bool ended_ = false;
};

// Of a reader, the next bytes; they are made ready while the ones before are used.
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
