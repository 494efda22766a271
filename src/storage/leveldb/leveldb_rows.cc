#include "storage/leveldb/leveldb_rows.h"

#include <algorithm>
#include <cstdlib>
#include <cstring>
#include <utility>

#include "base/bytes.h"
#include "base/crc32c.h"
#include "base/varint.h"
#include "storage/leveldb/key_order.h"
#include "storage/leveldb/leveldb_records.h"
#include "storage/leveldb/long_value.h"

namespace storage {

using base::Result;

namespace {

constexpr size_t kFooterBytes = 48;
constexpr uint64_t kMagic = 0xdb4775248b80fb57;
constexpr size_t kIndexBytesMax = 4u << 20, kBlockBytesMax = 1u << 30;
constexpr size_t kWindowBytes = 64 << 10;
constexpr size_t kPageBytes = 4096;
constexpr uint64_t kGapBytesMax = 8 << 10;  // smaller gaps are read through, not skipped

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

std::optional<BlockLocation> find_index(const io::File& table) {
  const Result<uint64_t> size = table.size();
  char footer[kFooterBytes];
  if (!size.ok() || *size < kFooterBytes) return std::nullopt;
  const Result<size_t> got = table.read_at(*size - kFooterBytes, footer, kFooterBytes);
  if (!got.ok() || *got != kFooterBytes || base::load_le64(footer + kFooterBytes - sizeof kMagic) != kMagic)
    return std::nullopt;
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

std::unique_ptr<LevelDbRows> LevelDbRows::open(io::Disk& disk, const std::string& path) {
  Result<std::unique_ptr<io::File>> file = disk.open(path, io::OpenMode::kRead);
  if (!file.ok()) return nullptr;
  const std::optional<BlockLocation> location = find_index(**file);
  if (!location) return nullptr;
  std::string index(location->bytes, '\0');
  const Result<size_t> read = (*file)->read_at(location->offset, index.data(), index.size());
  if (!read.ok() || *read != index.size()) return nullptr;
  std::unique_ptr<LevelDbRows> rows(new LevelDbRows(std::move(*file), std::move(index)));
  return rows->read_index() ? std::move(rows) : nullptr;
}

// Every entry of the index block is a restart point, so its keys are not prefix-compressed.
bool LevelDbRows::read_index() {
  const std::string_view entries = entries_of(index_);
  const char* at = entries.data();
  const char* const end = at + entries.size();
  while (at < end) {
    uint32_t shared, unshared, value, offset, bytes;
    if (!take_varint32(&at, end, &shared) || !take_varint32(&at, end, &unshared) || !take_varint32(&at, end, &value))
      return false;
    if (shared != 0 || unshared < kKeyTailBytes || unshared > end - at) return false;
    const std::string_view last(at, unshared - kKeyTailBytes);
    at += unshared;
    if (!take_varint32(&at, end, &offset) || !take_varint32(&at, end, &bytes) || bytes > kBlockBytesMax) return false;
    blocks_.push_back({last, offset, static_cast<uint32_t>(bytes + kBlockTailBytes)});
  }
  return !blocks_.empty();
}

// The raw block; empty if it cannot be read.
std::string_view LevelDbRows::read(const Block& block) {
  if (block.offset < read_to_ || block.offset - read_to_ > kGapBytesMax) run_from_ = block.offset;
  const bool is_buffered = block.offset >= window_at_ && block.offset + block.bytes <= window_at_ + window_bytes_;
  if (!is_buffered) {
    // The read-ahead grows with the run, so that two blocks which are adjacent by chance cost little.
    const size_t bytes = std::max<size_t>(std::min<uint64_t>(block.offset - run_from_, kWindowBytes), block.bytes);
    if (window_capacity_ < bytes) {
      window_capacity_ = std::max(bytes, kWindowBytes);
      window_.reset(static_cast<char*>(std::aligned_alloc(kPageBytes, (window_capacity_ / kPageBytes + 2) * kPageBytes)));
    }
    // Keep the file's page alignment in the buffer: AMD Zen copies ten times slower to a target that is up to 31 bytes past the
    // source's page offset.
    window_data_ = window_.get() + block.offset % kPageBytes;
    const Result<size_t> got = file_->read_at(block.offset, window_data_, bytes);
    window_at_ = block.offset;
    window_bytes_ = got.ok() ? *got : 0;
    if (window_bytes_ < block.bytes) return {};
  }
  read_to_ = block.offset + block.bytes;
  return {window_data_ + (block.offset - window_at_), block.bytes};
}

// Positions before the block's first entry.
bool LevelDbRows::go_to_block(size_t block) {
  block_ = block;
  const std::string_view entries = entries_of(read(blocks_[block]));
  next_ = entries.data();
  end_ = next_ + entries.size();
  key_bytes_ = 0;
  return !entries.empty();
}

// On failure the position is unchanged.
bool LevelDbRows::next() {
  const char* at = next_;
  uint32_t shared, unshared, value;
  if (!take_varint32(&at, end_, &shared) || !take_varint32(&at, end_, &unshared) || !take_varint32(&at, end_, &value))
    return false;
  const size_t left = static_cast<size_t>(end_ - at);
  if (shared > key_bytes_ || unshared > kKeyBytesMax || shared + unshared < kKeyTailBytes || shared + unshared > kKeyBytesMax)
    return false;
  if (unshared > left || value > left - unshared) return false;
  if (unshared <= kCopiedBytes && left >= kCopiedBytes) {  // surplus bytes are overwritten before they are read
    std::memcpy(key_ + shared, at, kCopiedBytes);
  } else {
    std::memcpy(key_ + shared, at, unshared);
  }
  key_bytes_ = shared + unshared;
  value_ = {at + unshared, value};
  next_ = at + unshared + value;
  return true;
}

bool LevelDbRows::find(std::string_view key) {
  if (key_bytes_ > 0 && compare_keys(current(), key) == 0) return is_value();  // copy() has stopped here
  // Usually the wanted row is the next one.
  if (key_bytes_ > 0 && next_ < end_ && next()) {
    const int found = compare_keys(current(), key);
    if (found == 0) return is_value();
    if (found > 0 || key > blocks_[block_].last) key_bytes_ = 0;
  } else {
    key_bytes_ = 0;
  }
  if (key_bytes_ == 0) {
    const bool is_next = block_ + 1 < blocks_.size() && key > blocks_[block_].last && key <= blocks_[block_ + 1].last;
    const auto found =
        is_next ? blocks_.begin() + static_cast<ptrdiff_t>(block_) + 1
                : std::partition_point(blocks_.begin(), blocks_.end(), [&](const Block& block) { return block.last < key; });
    if (found == blocks_.end() || !go_to_block(static_cast<size_t>(found - blocks_.begin())) || !next()) return false;
  }
  while (compare_keys(current(), key) < 0) {
    if (!next()) {
      key_bytes_ = 0;
      return false;
    }
  }
  return compare_keys(current(), key) == 0 && is_value();
}

size_t LevelDbRows::copy(std::span<const KnownRow> rows) {
  size_t copied = 0;
  for (const KnownRow& row : rows) {
    if (!find(row.key) || value_.size() != row.bytes || looks_like_reference(value_)) break;
    std::memcpy(row.to, value_.data(), row.bytes);
    ++copied;
  }
  return copied;
}

}  // namespace storage
