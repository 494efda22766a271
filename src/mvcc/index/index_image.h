// The key index as bytes, in key order, so that a start need not make it from all rows. What a run of rows made of it is one
// file; several, each of later rows than the one before, are read as one (IndexMerge). Pure: who calls has the files.
//
//   file     pieces, each: u32 bytes, kPacked if so | u32 crc32c of them | them. Each can be read without those before it.
//   packed   the first 512 bytes of the body | snappy of the others
//   body     records, each: varint bytes shared with the key before, varint bytes that follow, these; varint versions;
//            varint create revision and version of the first; of each: varint main, varint sub, varint size * 4 + flags;
//            varint lease of the newest, if it has one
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

namespace mvcc {

// What names a file of these: all heads of its pieces, hence all of it.
struct IndexDigest {
  uint64_t bytes = 0;
  uint32_t crc = 0;
  friend bool operator==(const IndexDigest&, const IndexDigest&) = default;
};

class IndexWriter {
 public:
  using Write = std::function<base::Status(std::string_view bytes)>;  // behind what was written before
  // `packs`: to a fifth, or half, in a millisecond a MB; as much to read it.
  IndexWriter(Write write, bool packs) : write_(std::move(write)), packs_(packs) {}

  // `lease`: of the newest version, if it has one. REQUIRES: the keys ascend.
  base::Status add(const KeyRecord& record, int64_t lease);
  // Writes the last piece.
  base::Status finish();
  const IndexDigest& digest() const { return digest_; }
  uint64_t versions() const { return versions_; }

 private:
  const Write write_;
  const bool packs_;
  std::string piece_;
  std::string last_key_;
  IndexDigest digest_;
  uint64_t versions_ = 0;
};

// The pieces of a file.
class IndexPieces {
 public:
  using Read = std::function<base::Result<size_t>(uint64_t offset, char* into, size_t bytes)>;
  struct Piece {
    uint64_t offset = 0;  // behind its head
    uint32_t bytes = 0;
    bool packed = false;
    uint32_t crc = 0;
    std::optional<std::string> first_key;  // nullopt: a long one
  };

  // Looks at the heads of all pieces. kDataLoss: this is not the file that `digest` names.
  static base::Result<IndexPieces> open(Read read, const IndexDigest& digest);
  const std::vector<Piece>& pieces() const { return pieces_; }
  // False: it is not what was written.
  bool read(const Piece& piece, std::string* body) const;

 private:
  explicit IndexPieces(Read read) : read_(std::move(read)) {}
  Read read_;
  std::vector<Piece> pieces_;
};

// The keys of several files in order, each with all its versions but those that compactions have erased. Any thread.
class IndexMerge {
 public:
  // `files`: oldest first; they outlive this. Only the keys from `begin` on and below `end`; empty: no bound.
  IndexMerge(const std::vector<IndexPieces>& files, int64_t finished_compact, std::string begin = {}, std::string end = {});
  ~IndexMerge();
  IndexMerge(const IndexMerge&) = delete;
  IndexMerge& operator=(const IndexMerge&) = delete;

  // The next one, which is the caller's to free; null: the end, or a damaged file.
  KeyRecord* next();
  // Of its newest version; 0: none.
  int64_t lease() const { return lease_; }
  // The file that is damaged, by its place in `files`.
  std::optional<size_t> damaged() const { return damaged_; }

 private:
  class Source;
  void sort_in_first();
  void advance();

  const int64_t finished_compact_;
  const std::string end_;
  std::vector<std::unique_ptr<Source>> sources_;  // by key, those of the same from old to new
  int64_t lease_ = 0;
  std::optional<size_t> damaged_;
};

}  // namespace mvcc
