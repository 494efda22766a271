#include "storage/leveldb/leveldb_rows.h"

#include <algorithm>
#include <bit>

#include "base/verify.h"
#include "storage/leveldb/key_order.h"

namespace storage {
namespace {

constexpr size_t kWindowBytes = 60 << 10;
constexpr size_t kPageBytes = 4096;
constexpr uint64_t kGapBytesMax = 8 << 10;  // smaller gaps are read through, not skipped
constexpr uint64_t kRunBytesMin = 16 << 10;

}  // namespace

bool LevelDbRows::find(std::string_view key) {
  const RowPosition position = RowPosition::of(key);
  ++run_rows_;
  if (is_at_row_ && position <= block_last_ && step_to(key)) return true;
  if (runs_ == nullptr) runs_ = directory_.runs();
  for (const std::vector<TableDirectory::Entry>& run : *runs_) {
    const auto entry = std::ranges::lower_bound(run, position, {}, &TableDirectory::Entry::last);
    if (entry != run.end() && entry->first <= position && find_in(*entry->table, key, position)) return true;
  }
  // LevelDB may have replaced tables.
  table_ = nullptr;
  runs_.reset();
  return false;
}

bool LevelDbRows::find_in(TableDirectory::Table& table, std::string_view key, RowPosition position) {
  const std::span<const TableDirectory::Block> blocks = table.blocks();
  const auto block = std::ranges::partition_point(blocks, [position](const auto& one) { return one.last() < position; });
  if (block == blocks.end()) return false;
  if (table_ != &table) {
    table_ = &table;
    file_ = table.file();
    window_ = {};
    run_from_ = run_to_ = run_rows_ = 0;
  }
  const uint32_t begin = block == blocks.begin() ? 0 : std::prev(block)->end;
  block_last_ = block->last();
  is_at_row_ = file_ != nullptr && block->end > begin && rows_.open(read({begin, block->end - begin})) && rows_.next();
  return is_at_row_ && step_to(key);
}

// Only forward, and within the block.
bool LevelDbRows::step_to(std::string_view key) {
  int order = compare_keys(rows_.key(), key);
  while (order < 0 && rows_.next()) order = compare_keys(rows_.key(), key);
  return order == 0 && rows_.is_put();
}

// Shorter than the block if that cannot be read.
std::string_view LevelDbRows::read(BlockLocation block) {
  if (block.offset < run_to_ || block.offset - run_to_ > kGapBytesMax) {
    run_from_ = block.offset;
    run_rows_ = 0;
  }
  run_to_ = block.offset + block.bytes;
  if (block.offset < window_at_ || run_to_ > window_at_ + window_.size()) {
    // The read-ahead grows with the run, so that blocks which are adjacent by chance cost little. There is none unless
    // the run had a wanted row for each block.
    const uint64_t run = block.offset - run_from_;
    const bool reads_ahead = run >= kRunBytesMin && run <= run_rows_ * block.bytes;
    const size_t bytes = std::max<size_t>(reads_ahead ? std::min<uint64_t>(run, kWindowBytes) : 0, block.bytes);
    if (buffer_bytes_ < bytes + kPageBytes) {
      buffer_bytes_ = std::bit_ceil(bytes + kPageBytes);
      buffer_.reset(static_cast<char*>(std::aligned_alloc(kPageBytes, buffer_bytes_)));
      VERIFY(buffer_ != nullptr);
    }
    // Keep the file's page alignment in the buffer: AMD Zen copies ten times slower to a target that is up to 31 bytes past the
    // source's page offset.
    char* const to = buffer_.get() + block.offset % kPageBytes;
    const base::Result<size_t> got = file_->read_at(block.offset, to, bytes);
    window_ = {to, got.ok() ? *got : 0};
    window_at_ = block.offset;
  }
  return window_.substr(block.offset - window_at_, block.bytes);
}

}  // namespace storage
