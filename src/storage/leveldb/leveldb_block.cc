#include "storage/leveldb/leveldb_block.h"

#include <cstring>

#include "base/bytes.h"
#include "base/crc32c.h"
#include "base/varint.h"

namespace storage {

using base::Result;

namespace {

constexpr size_t kFooterBytes = 48;
constexpr uint64_t kMagic = 0xdb4775248b80fb57;
constexpr size_t kIndexBytesMax = 4u << 20;

// Like base::take_varint, for numbers up to UINT32_MAX.
inline bool take_varint32(const char** at, const char* end, uint32_t* number) {
  uint64_t value;
  if (!base::take_varint(at, end, &value) || value > UINT32_MAX) return false;
  *number = static_cast<uint32_t>(value);
  return true;
}

// The entries of a block, without restarts and trailer. Empty if it is corrupt or compressed.
std::string_view entries_of(std::string_view block) {
  constexpr size_t kCountBytes = sizeof(uint32_t);
  if (block.size() < kBlockTailBytes + kCountBytes || !has_valid_block_checksum(block)) return {};
  if (block[block.size() - kBlockTailBytes] != 0) return {};
  block.remove_suffix(kBlockTailBytes);
  const uint64_t tail = (uint64_t{base::load_le32(block.data() + block.size() - kCountBytes)} + 1) * kCountBytes;
  return tail <= block.size() ? block.substr(0, block.size() - tail) : std::string_view();
}

}  // namespace

bool has_valid_block_checksum(std::string_view block) {
  if (block.size() < kBlockTailBytes) return false;
  const uint32_t crc = base::crc32c(block.substr(0, block.size() - sizeof(uint32_t)));
  return base::load_le32(block.data() + block.size() - sizeof(uint32_t)) == masked_crc(crc);
}

bool is_table_footer(std::string_view bytes) {
  return bytes.size() == kFooterBytes && base::load_le64(&bytes[kFooterBytes - sizeof kMagic]) == kMagic;
}

std::optional<BlockLocation> find_index(const io::File& table) {
  const Result<uint64_t> size = table.size();
  char footer[kFooterBytes];
  if (!size.ok() || *size < kFooterBytes) return std::nullopt;
  const Result<size_t> got = table.read_at(*size - kFooterBytes, footer, kFooterBytes);
  if (!got.ok() || !is_table_footer({footer, *got})) return std::nullopt;
  // The footer has the offset and size of the metaindex block and of the index block.
  const char* at = footer;
  uint32_t handles[4];
  for (uint32_t& number : handles) {
    if (!take_varint32(&at, footer + kFooterBytes, &number)) return std::nullopt;
  }
  const auto [unused_offset, unused_bytes, offset, bytes] = handles;
  if (bytes > kIndexBytesMax) return std::nullopt;
  return BlockLocation{offset, bytes + kBlockTailBytes};
}

bool BlockCursor::open(std::string_view block) {
  const std::string_view entries = entries_of(block);
  next_ = entries.data();
  end_ = next_ + entries.size();
  key_bytes_ = 0;
  return !entries.empty();
}

bool BlockCursor::next() {
  const char* at = next_;
  uint32_t shared, unshared, value;
  if (!take_varint32(&at, end_, &shared) || !take_varint32(&at, end_, &unshared) || !take_varint32(&at, end_, &value)) {
    return false;
  }
  const size_t left = static_cast<size_t>(end_ - at), key_bytes = size_t{shared} + unshared;
  if (shared > key_bytes_ || key_bytes < kKeyTailBytes || unshared > left || value > left - unshared) return false;
  char* const to = &key_[std::min<size_t>(shared, kKeyBytesMax)];
  if (left >= kKeyBytesMax) {
    std::memcpy(to, at, kKeyBytesMax);
  } else {
    std::memcpy(to, at, left);
  }
  key_bytes_ = key_bytes;
  value_ = {at + unshared, value};
  next_ = at + unshared + value;
  return true;
}

}  // namespace storage
