#include "mvcc/index/index_image.h"

#include <snappy.h>

#include <algorithm>
#include <bit>
#include <utility>

#include "base/bytes.h"
#include "base/crc32c.h"
#include "base/varint.h"
#include "wire/reader.h"

namespace mvcc {
namespace {

using base::append_varint;
using base::Code;
using base::Result;
using base::Status;

constexpr size_t kBlockBytesMax = 64u << 20;  // a key may be long
constexpr size_t kHeaderBytes = 8;
constexpr uint32_t kCompressedFlag = 1u << 31;  // flag in the length of a block
constexpr size_t kPlainBytes = 512;             // stay uncompressed, so that open() can read the first key
constexpr uint64_t kTombstone = 1, kHasLease = 2;
constexpr int kFlagBits = 2;

void append_varint(std::string& out, int64_t value) { append_varint(out, static_cast<uint64_t>(value)); }

size_t shared_bytes(std::string_view a, std::string_view b) {
  const size_t common = std::min(a.size(), b.size());
  return static_cast<size_t>(std::mismatch(a.begin(), a.begin() + static_cast<ptrdiff_t>(common), b.begin()).first - a.begin());
}

// Compresses a block, header included, unless that does not make it shorter.
std::string compress_block(std::string block) {
  const size_t plain = kHeaderBytes + kPlainBytes;
  if (block.size() <= plain) return block;
  std::string out(plain + snappy::MaxCompressedLength(block.size() - plain), '\0');
  block.copy(out.data(), plain);
  size_t compressed_bytes = 0;
  snappy::RawCompress(block.data() + plain, block.size() - plain, out.data() + plain, &compressed_bytes);
  out.resize(plain + compressed_bytes);
  return out.size() < block.size() ? out : block;
}

// False: the bytes are malformed.
bool decompress_block(std::string_view bytes, std::string* body) {
  const std::string_view compressed = bytes.substr(std::min(kPlainBytes, bytes.size()));
  size_t size = 0;
  if (!snappy::GetUncompressedLength(compressed.data(), compressed.size(), &size) || size > kBlockBytesMax) return false;
  body->resize(kPlainBytes + size);
  bytes.copy(body->data(), kPlainBytes);
  return snappy::RawUncompress(compressed.data(), compressed.size(), body->data() + kPlainBytes);
}

// Reads the body of a block. Like wire::Reader, but faster for multi-byte varints, of which each key has several.
class BodyReader {
 public:
  explicit BodyReader(std::string_view bytes) : at_(bytes.data()), end_(bytes.data() + bytes.size()) {}
  bool ok() const { return ok_; }
  bool more() const { return at_ != end_; }

  uint64_t take_varint() {
    // One-byte fast path, which the branch predictor handles well. The cast is needed where char is unsigned.
    if (at_ != end_ && static_cast<signed char>(*at_) >= 0) return static_cast<uint64_t>(*at_++);
    if (end_ - at_ < 8) return take_varint_slow();
    const uint64_t bytes = base::load_le64(at_);
    const uint64_t ends = ~bytes & 0x8080808080808080;  // the top bit of each byte that ends a number
    if (ends == 0) return take_varint_slow();
    // Keep the bytes of the first varint, then close the gaps between their 7-bit groups in three steps.
    uint64_t bits = bytes & (ends ^ (ends - 1)) & 0x7f7f7f7f7f7f7f7f;
    bits = (bits & 0x007f007f007f007f) | (bits & 0x7f007f007f007f00) >> 1;
    bits = (bits & 0x00003fff00003fff) | (bits & 0x3fff00003fff0000) >> 2;
    bits = (bits & 0x000000000fffffff) | (bits & 0x0fffffff00000000) >> 4;
    at_ += std::countr_zero(ends) / 8 + 1;
    return bits;
  }
  int64_t take_int64() { return static_cast<int64_t>(take_varint()); }
  std::string_view take_bytes() {
    const uint64_t size = take_varint();
    if (size > static_cast<size_t>(end_ - at_)) ok_ = false;
    if (!ok_) return {};
    at_ += size;
    return {at_ - size, static_cast<size_t>(size)};
  }

 private:
  uint64_t take_varint_slow() {
    uint64_t value;
    if (base::take_varint(&at_, end_, &value)) return value;
    at_ = end_;
    ok_ = false;
    return 0;
  }

  const char* at_;
  const char* end_;
  bool ok_ = true;
};

std::optional<Version> take_version(BodyReader& in) {
  const int64_t main = in.take_int64(), sub = in.take_int64();
  const uint64_t size = in.take_varint();
  if (!in.ok() || main <= 0 || sub < 0 || sub > kSubMax || size >> kFlagBits > UINT32_MAX) return std::nullopt;
  return make_version({main, sub}, size >> kFlagBits, (size & kTombstone) != 0, (size & kHasLease) != 0);
}

}  // namespace

// --- writing ---

Status IndexWriter::add(const KeyRecord& record) {
  if (block_.empty()) {
    block_.assign(kHeaderBytes, '\0');
    last_key_.clear();
  }
  const std::string_view key = record.key();
  const size_t shared = shared_bytes(last_key_, key);
  append_varint(block_, uint64_t{shared});
  append_varint(block_, uint64_t{key.size() - shared});
  block_.append(key.substr(shared));
  last_key_ = key;
  const Located first = record.locate(0);
  append_varint(block_, uint64_t{record.versions()});
  append_varint(block_, first.create_revision);
  append_varint(block_, first.version.tombstone ? 1 : first.key_version);
  for (size_t i = 0; i < record.versions(); ++i) {
    const Version& version = record.version(i);
    append_varint(block_, version.main);
    append_varint(block_, uint64_t{version.sub});
    append_varint(block_, uint64_t{version.size} << kFlagBits | (version.tombstone ? kTombstone : 0) |
                              (version.has_lease ? kHasLease : 0));
  }
  if (record.newest.has_lease && record.live()) append_varint(block_, record.lease);
  versions_ += record.versions();
  return block_.size() < block_bytes_ ? Status() : finish();
}

Status IndexWriter::finish() {
  if (block_.empty()) return {};
  const size_t plain_bytes = block_.size();
  if (compress_) block_ = compress_block(std::move(block_));
  const std::string_view bytes = std::string_view(block_).substr(kHeaderBytes);
  base::store_le32(block_.data(), static_cast<uint32_t>(bytes.size()) | (block_.size() < plain_bytes ? kCompressedFlag : 0));
  base::store_le32(block_.data() + 4, base::crc32c(bytes));
  digest_.crc = base::crc32c_extend(digest_.crc, std::string_view(block_).substr(0, kHeaderBytes));
  digest_.bytes += block_.size();
  const Status written = write_(block_);
  block_.clear();
  return written;
}

Status ImageCursor::add_to(IndexWriter& writer, size_t count) {
  for (; at_.valid() && count > 0; --count, at_.next()) {
    if (Status done = writer.add(at_.record()); !done.ok()) return done;
  }
  return {};
}

// --- reading ---

Result<IndexReader> IndexReader::open(Read read, const IndexDigest& digest) {
  IndexReader file(std::move(read));
  IndexDigest found;
  char bytes[kHeaderBytes + kPlainBytes];
  while (found.bytes < digest.bytes) {
    const Result<size_t> got = file.read_(found.bytes, bytes, sizeof bytes);
    if (!got.ok()) return got.status();
    if (*got < kHeaderBytes) break;
    const uint32_t size = base::load_le32(bytes);
    Block block{
        found.bytes + kHeaderBytes, size & ~kCompressedFlag, (size & kCompressedFlag) != 0, base::load_le32(bytes + 4), {}};
    if (block.bytes > kBlockBytesMax) break;
    wire::Reader body({bytes + kHeaderBytes, std::min<size_t>(*got - kHeaderBytes, block.bytes)}, 0);
    const uint64_t shared = body.take_varint();
    const std::string_view key = body.take_bytes();
    if (body.ok() && shared == 0) block.first_key = key;
    found.crc = base::crc32c_extend(found.crc, {bytes, kHeaderBytes});
    found.bytes = block.offset + block.bytes;
    file.blocks_.push_back(std::move(block));
  }
  if (found == digest) return file;
  return Status(Code::kDataLoss, "the index file is corrupt or does not belong to this store");
}

bool IndexReader::read(const Block& block, std::string* body) const {
  std::string compressed;
  std::string& bytes = block.compressed ? compressed : *body;
  bytes.resize(block.bytes);
  const Result<size_t> got = read_(block.offset, bytes.data(), block.bytes);
  const bool is_intact = got.ok() && *got == block.bytes && base::crc32c(bytes) == block.crc;
  return is_intact && (!block.compressed || decompress_block(compressed, body));
}

// --- merging ---

// The records of one file.
class IndexMerge::Source {
 public:
  // `age` is the file's position in the chain.
  Source(const IndexReader& file, size_t age, const std::string& begin) : file_(file), age_(age) {
    const std::vector<IndexReader::Block>& blocks = file.blocks();
    for (size_t i = 1; i < blocks.size(); ++i) {
      if (blocks[i].first_key && *blocks[i].first_key <= begin) next_block_ = i;
    }
  }

  // False at the end, or if damaged().
  bool next() {
    while (!in_.more()) {
      if (!in_.ok() || next_block_ == file_.blocks().size()) return false;
      if (!file_.read(file_.blocks()[next_block_++], &body_)) return fail();
      in_ = BodyReader(body_);
      key_.clear();
      is_first_ = true;
    }
    const uint64_t shared = in_.take_varint();
    const std::string_view rest = in_.take_bytes();
    const uint64_t versions = in_.take_varint();
    created_ = in_.take_int64();
    key_version_ = in_.take_int64();
    if (!in_.ok() || shared > key_.size() || versions == 0) return fail();
    if (!std::exchange(is_first_, false) && rest <= std::string_view(key_).substr(shared)) return fail();
    key_.resize(shared);
    key_ += rest;
    versions_.clear();
    for (uint64_t i = 0; i < versions; ++i) {
      const std::optional<Version> version = take_version(in_);
      if (!version || (i > 0 && version->revision() <= versions_.back().revision())) return fail();
      if (i > 0 && version->tombstone && versions_.back().tombstone) return fail();
      versions_.push_back(*version);
    }
    lease_ = versions_.back().has_lease && !versions_.back().tombstone ? in_.take_int64() : 0;
    return in_.ok() || fail();
  }
  bool damaged() const { return damaged_; }
  size_t age() const { return age_; }
  std::string_view key() const { return key_; }

  // Appends this file's versions of the key to `record`. False: they do not continue its history.
  bool add_to(KeyRecord& record) const {
    const Version& first = versions_.front();
    if (record.empty()) {
      record.restore(first, created_, key_version_);
    } else if (record.is_followed_by(first, created_, key_version_)) {
      add(record, first);
    } else {
      return false;
    }
    for (size_t i = 1; i < versions_.size(); ++i) add(record, versions_[i]);
    record.lease = lease_;
    return true;
  }

 private:
  static void add(KeyRecord& record, const Version& version) { version.tombstone ? record.bury(version) : record.put(version); }
  bool fail() {
    damaged_ = true;
    return false;
  }

  const IndexReader& file_;
  const size_t age_;
  size_t next_block_ = 0;
  std::string body_;
  BodyReader in_{{}};
  bool is_first_ = true;
  bool damaged_ = false;
  std::string key_;
  std::vector<Version> versions_;
  int64_t created_ = 0, key_version_ = 0, lease_ = 0;
};

IndexMerge::IndexMerge(const std::vector<IndexReader>& files, int64_t finished_compact, std::string begin, std::string end)
    : finished_compact_(finished_compact), end_(std::move(end)) {
  for (size_t i = files.size(); i > 0; --i) {
    auto source = std::make_unique<Source>(files[i - 1], i - 1, begin);
    bool has_key = source->next();
    while (has_key && source->key() < begin) has_key = source->next();
    if (source->damaged()) damaged_ = i - 1;
    if (!has_key) continue;
    sources_.insert(sources_.begin(), std::move(source));
    reposition_first_source();
  }
}

IndexMerge::~IndexMerge() = default;

void IndexMerge::reposition_first_source() {
  const auto is_before = [](const Source& a, const Source& b) {
    const int order = a.key().compare(b.key());
    return order != 0 ? order < 0 : a.age() < b.age();
  };
  for (size_t at = 0; at + 1 < sources_.size() && is_before(*sources_[at + 1], *sources_[at]); ++at) {
    std::swap(sources_[at], sources_[at + 1]);
  }
}

// Moves the first source to its next key.
void IndexMerge::advance() {
  const Source& first = *sources_.front();
  if (sources_.front()->next()) return reposition_first_source();
  if (first.damaged()) damaged_ = first.age();
  sources_.erase(sources_.begin());
}

KeyRecord* IndexMerge::next() {
  while (!damaged_ && !sources_.empty() && (end_.empty() || sources_.front()->key() < end_)) {
    KeyRecord* record = KeyRecord::make(sources_.front()->key());
    do {
      const Source& source = *sources_.front();
      if (source.add_to(*record)) {
        advance();
      } else {
        damaged_ = source.age();
      }
    } while (!damaged_ && !sources_.empty() && sources_.front()->key() == record->key());
    const bool is_simple = record->live() && record->history == nullptr;  // the common case; no compaction changes it
    const size_t dropped = damaged_ ? record->versions() : is_simple ? 0 : record->cut(finished_compact_).dropped;
    if (dropped < record->versions()) {
      record->drop_oldest(dropped);
      return record;
    }
    KeyRecord::free(record);
  }
  return nullptr;
}

}  // namespace mvcc
