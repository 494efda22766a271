#include "backup/sealed_file.h"

#include <libdeflate.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>
#include <snappy.h>

#include <algorithm>

#include "base/bytes.h"
#include "base/crc32c.h"
#include "base/verify.h"

namespace backup {
namespace {

using base::Code;
using base::Index;
using base::Result;
using base::Status;
using base::Term;

constexpr std::string_view kMagic = "etcdbak2";
constexpr size_t kSaltBytes = 16, kTagBytes = 16, kNonceBytes = 12, kBlockHeadBytes = 12;
constexpr size_t kHeaderNumbers = 13;
constexpr size_t kLastChunkDigestOffset = kHeaderNumbers * 8 + kDigestBytes + kSaltBytes;
constexpr size_t kClockEpochOffset = kLastChunkDigestOffset + kDigestBytes;
constexpr size_t kHeaderBytes = kClockEpochOffset + 8;
static_assert(kHeaderBytes == 192);
constexpr uint32_t kLastBlockBit = 1u << 31;

std::string encode(const Header& header, uint32_t key_id, std::string_view salt) {
  std::string out;
  for (const uint64_t number :
       {static_cast<uint64_t>(header.kind), header.cluster_id, header.timeline.term.value(), header.timeline.start.value(),
        header.writer_term.value(), header.first.value(), header.last.value(), header.before_term.value(),
        header.last_term.value(), static_cast<uint64_t>(header.revision), static_cast<uint64_t>(header.unix_ms),
        uint64_t{key_id}, header.level}) {
    base::append_le64(out, number);
  }
  VERIFY(header.previous.size() == kDigestBytes && header.last_chunk_digest.size() == kDigestBytes &&
         salt.size() == kSaltBytes);
  out += header.previous;
  out += salt;
  out += header.last_chunk_digest;
  base::append_le64(out, header.clock_epoch);
  return out;
}

Header decode(std::string_view bytes) {
  const auto number = [bytes](size_t i) { return base::load_le64(bytes.data() + 8 * i); };
  Header out;
  out.kind = static_cast<Kind>(number(0));
  out.cluster_id = number(1);
  out.timeline = {Term(number(2)), Index(number(3))};
  out.writer_term = Term(number(4));
  out.first = Index(number(5));
  out.last = Index(number(6));
  out.before_term = Term(number(7));
  out.last_term = Term(number(8));
  out.revision = static_cast<int64_t>(number(9));
  out.unix_ms = static_cast<int64_t>(number(10));
  out.previous = bytes.substr(kHeaderNumbers * 8, kDigestBytes);
  out.level = number(12);
  out.last_chunk_digest = bytes.substr(kLastChunkDigestOffset, kDigestBytes);
  out.clock_epoch = base::load_le64(bytes.data() + kClockEpochOffset);
  return out;
}

unsigned char* bytes_of(std::string& text) { return reinterpret_cast<unsigned char*>(text.data()); }
const unsigned char* bytes_of(std::string_view text) { return reinterpret_cast<const unsigned char*>(text.data()); }

// Precedes snappy output. No deflated block starts with this byte.
constexpr char kSnappy = '\0';

// Returns the input unchanged if compression does not shorten it.
std::string pack(std::string_view bytes) {
  thread_local std::string out;  // reused for all blocks
  const size_t size_max = 1 + snappy::MaxCompressedLength(bytes.size());
  if (out.size() < size_max) out.resize(size_max);
  size_t size = 0;
  out[0] = kSnappy;
  snappy::RawCompress(bytes.data(), bytes.size(), out.data() + 1, &size);
  return std::string(1 + size < bytes.size() ? std::string_view(out.data(), 1 + size) : bytes);
}

bool inflate(std::string_view packed, std::string* bytes) {
  const std::unique_ptr<libdeflate_decompressor, decltype(&libdeflate_free_decompressor)> inflater(
      libdeflate_alloc_decompressor(), libdeflate_free_decompressor);
  VERIFY(inflater != nullptr);
  return libdeflate_zlib_decompress(inflater.get(), packed.data(), packed.size(), bytes->data(), bytes->size(), nullptr) ==
         LIBDEFLATE_SUCCESS;
}

// `bytes` must already have the uncompressed size. Returns false if the block is damaged.
bool unpack(std::string_view packed, std::string* bytes) {
  if (!packed.starts_with(kSnappy)) return inflate(packed, bytes);
  packed.remove_prefix(1);
  size_t size = 0;
  return snappy::GetUncompressedLength(packed.data(), packed.size(), &size) && size == bytes->size() &&
         snappy::RawUncompress(packed.data(), packed.size(), bytes->data());
}

}  // namespace

// Encrypts or decrypts the blocks of one file, in order.
class Writer::Cipher {
 public:
  Cipher(const Key& key, std::string_view salt, std::string header)
      : header_(std::move(header)), context_(EVP_CIPHER_CTX_new()), key_(EVP_MAX_MD_SIZE, '\0') {
    unsigned size = 0;
    VERIFY(context_ != nullptr && HMAC(EVP_sha256(), key.bytes.data(), static_cast<int>(key.bytes.size()), bytes_of(salt),
                                       salt.size(), bytes_of(key_), &size) != nullptr);
    key_.resize(size);
  }
  ~Cipher() { EVP_CIPHER_CTX_free(context_); }
  Cipher(const Cipher&) = delete;
  Cipher& operator=(const Cipher&) = delete;

  std::string seal(std::string_view bytes, bool last) {
    begin(1, last);
    std::string out(bytes.size() + kTagBytes, '\0');
    int size = 0, rest = 0;
    VERIFY(EVP_CipherUpdate(context_, bytes_of(out), &size, bytes_of(bytes), static_cast<int>(bytes.size())) == 1);
    VERIFY(EVP_CipherFinal_ex(context_, bytes_of(out) + size, &rest) == 1);
    VERIFY(EVP_CIPHER_CTX_ctrl(context_, EVP_CTRL_GCM_GET_TAG, kTagBytes, out.data() + bytes.size()) == 1);
    return out;
  }

  // Returns false if authentication fails.
  bool open(std::string* bytes, bool last) {
    if (bytes->size() < kTagBytes) return false;
    std::string tag = bytes->substr(bytes->size() - kTagBytes);
    bytes->resize(bytes->size() - kTagBytes);
    begin(0, last);
    int size = 0, rest = 0;
    std::string out(bytes->size() + 1, '\0');
    VERIFY(EVP_CipherUpdate(context_, bytes_of(out), &size, bytes_of(*bytes), static_cast<int>(bytes->size())) == 1);
    VERIFY(EVP_CIPHER_CTX_ctrl(context_, EVP_CTRL_GCM_SET_TAG, kTagBytes, tag.data()) == 1);
    if (EVP_CipherFinal_ex(context_, bytes_of(out) + size, &rest) != 1) return false;
    out.resize(bytes->size());
    *bytes = std::move(out);
    return true;
  }

 private:
  void begin(int encrypt, bool last) {
    std::string nonce(kNonceBytes, '\0');
    base::store_le64(nonce.data(), blocks_++);
    nonce.back() = last ? 1 : 0;
    VERIFY(EVP_CipherInit_ex(context_, EVP_aes_256_gcm(), nullptr, bytes_of(key_), bytes_of(nonce), encrypt) == 1);
    int size = 0;
    VERIFY(EVP_CipherUpdate(context_, nullptr, &size, bytes_of(std::string_view(header_)), static_cast<int>(header_.size())) ==
           1);
  }

  const std::string header_;
  EVP_CIPHER_CTX* const context_;
  std::string key_;
  uint64_t blocks_ = 0;
};

Writer::Writer(std::unique_ptr<Sink> sink, const Header& header, const Key& key) : sink_(std::move(sink)) {
  std::string salt(kSaltBytes, '\0');
  if (key.id != 0) VERIFY(RAND_bytes(bytes_of(salt), kSaltBytes) == 1);
  std::string bytes = encode(header, key.id, salt);
  status_ = write(std::string(kMagic) + bytes);
  if (key.id != 0) cipher_ = std::make_unique<Cipher>(key, salt, std::move(bytes));
}

Writer::~Writer() = default;

Status Writer::write(std::string_view bytes) {
  digest_.add(bytes);
  crc_ = base::crc32c_extend(crc_, bytes);
  size_bytes_ += bytes.size();
  return sink_->append(bytes);
}

Status Writer::append(std::string_view bytes) {
  while (status_.ok() && !bytes.empty()) {
    const std::string_view part = bytes.substr(0, kBlockBytes - block_.size());
    block_ += part;
    bytes.remove_prefix(part.size());
    if (block_.size() == kBlockBytes) status_ = write_block(false);
  }
  return status_;
}

Status Writer::append(const Block& block) {
  if (status_.ok() && !block_.empty()) status_ = write_block(false);
  if (status_.ok() && block.size > 0) status_ = write_packed(block.packed, block.size, false);
  return status_;
}

Status Writer::write_block(bool last) {
  const size_t size = block_.size();
  std::string packed = pack(block_);
  block_.clear();
  return write_packed(std::move(packed), size, last);
}

Status Writer::write_packed(std::string packed, size_t size, bool last) {
  if (cipher_ != nullptr) packed = cipher_->seal(packed, last);
  std::string head(kBlockHeadBytes, '\0');
  base::store_le32(head.data(), static_cast<uint32_t>(packed.size()) | (last ? kLastBlockBit : 0));
  base::store_le32(head.data() + 4, static_cast<uint32_t>(size));
  base::store_le32(head.data() + 8, base::crc32c(packed));
  Status written = write(head);
  return written.ok() ? write(packed) : written;
}

Result<std::string> Writer::finish() {
  if (status_.ok()) status_ = write_block(true);
  if (!status_.ok()) return status_;
  std::string digest = digest_.finish();
  crc_ = base::crc32c_extend(crc_, digest);
  size_bytes_ += digest.size();
  status_ = sink_->append(digest);
  if (status_.ok()) status_ = sink_->finish();
  if (!status_.ok()) return status_;
  return digest;
}

Status Writer::compare(Source& stored, const std::string& name) const {
  uint32_t crc = 0;
  uint64_t size_bytes = 0;
  for (bool more = true; more && size_bytes <= size_bytes_;) {
    const size_t read_size = std::min<uint64_t>(kBlockBytes, size_bytes_ - size_bytes + 1);
    const Result<std::string> bytes = stored.read(read_size);
    if (!bytes.ok()) return bytes.status();
    crc = base::crc32c_extend(crc, *bytes);
    size_bytes += bytes->size();
    more = bytes->size() == read_size;
  }
  if (crc == crc_ && size_bytes == size_bytes_) return {};
  return Status(Code::kDataLoss, "the backup file " + name + " differs from what was written");
}

Reader::Reader(std::unique_ptr<Source> source, std::string name) : source_(std::move(source)), name_(std::move(name)) {}
Reader::~Reader() = default;

Status Reader::damaged(const std::string& detail) const {
  return Status(Code::kDataLoss, "the backup file " + name_ + " is damaged: " + detail);
}

Result<std::string> Reader::read(size_t n) {
  Result<std::string> bytes = source_->read(n);
  if (!bytes.ok() || bytes->size() == n) return bytes;
  return damaged("it is truncated");
}

Result<std::unique_ptr<Reader>> Reader::open(std::unique_ptr<Source> source, const std::string& name, const Keys& keys) {
  std::unique_ptr<Reader> reader(new Reader(std::move(source), name));
  const Result<std::string> fields = reader->read_header();
  if (!fields.ok()) return fields.status();
  if (reader->key_id_ == 0) return reader;
  const Key* key = keys.find(reader->key_id_);
  if (key == nullptr) {
    return Status(Code::kFailedPrecondition,
                  "the backup file " + name + " is encrypted, and its key is not in the key file (--backup-key-file)");
  }
  reader->cipher_ =
      std::make_unique<Writer::Cipher>(*key, fields->substr(kHeaderNumbers * 8 + kDigestBytes, kSaltBytes), *fields);
  return reader;
}

Result<Header> Reader::peek(std::unique_ptr<Source> source, const std::string& name, uint32_t* key_id) {
  Reader reader(std::move(source), name);
  if (const Result<std::string> fields = reader.read_header(); !fields.ok()) return fields.status();
  if (key_id != nullptr) *key_id = reader.key_id_;
  return reader.header_;
}

Result<std::string> Reader::read_header() {
  const Result<std::string> bytes = read(kMagic.size() + kHeaderBytes);
  if (!bytes.ok()) return bytes.status();
  if (!bytes->starts_with(kMagic)) return damaged("its magic number is wrong");
  digest_.add(*bytes);
  std::string fields = bytes->substr(kMagic.size());
  header_ = decode(fields);
  if (header_.kind < Kind::kCopy || header_.kind > Kind::kHeartbeat) return damaged("its header has an unknown file type");
  if (header_.first > header_.last) return damaged("its header has an empty range of entries");
  key_id_ = static_cast<uint32_t>(base::load_le64(fields.data() + 11 * 8));
  return fields;
}

Result<std::string> Reader::next() {
  Result<Block> block = next_block();
  return block.ok() ? unpack(std::move(*block)) : block.status();
}

Result<Block> Reader::next_block() {
  if (ended_) return Block();
  const Result<std::string> head = read(kBlockHeadBytes);
  if (!head.ok()) return head.status();
  const uint32_t size_and_flag = base::load_le32(head->data()), size = base::load_le32(head->data() + 4);
  const bool last = (size_and_flag & kLastBlockBit) != 0;
  const uint32_t stored_size = size_and_flag & ~kLastBlockBit;
  if (size > kBlockBytes || stored_size > kBlockBytes + kTagBytes || (size == 0 && !last))
    return damaged("a block has an invalid size");
  Result<std::string> stored = read(stored_size);
  if (!stored.ok()) return stored.status();
  if (base::crc32c(*stored) != base::load_le32(head->data() + 8)) return damaged("a checksum does not match");
  digest_.add(*head);
  digest_.add(*stored);
  if (cipher_ != nullptr && !cipher_->open(&*stored, last)) return damaged("a block fails authentication");
  Block block{std::move(*stored), size};
  if (!last) return block;
  ended_ = true;
  const Result<std::string> digest = read(kDigestBytes);
  if (!digest.ok()) return digest.status();
  digest_text_ = digest_.finish();
  if (*digest != digest_text_) return damaged("its digest does not match");
  return block;
}

Result<std::string> Reader::unpack(Block block) const {
  if (block.packed.size() == block.size) return std::move(block.packed);
  std::string bytes(block.size, '\0');
  if (!backup::unpack(block.packed, &bytes)) return damaged("a block cannot be decompressed");
  return bytes;
}

Result<std::string> ReadAhead::next() {
  Result<std::string> bytes = next_.get();
  if (bytes.ok() && !bytes->empty()) begin();
  return bytes;
}

}  // namespace backup
