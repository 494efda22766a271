#include "storage/leveldb/table_directory.h"

#include <algorithm>
#include <array>
#include <optional>
#include <utility>

#include "base/bytes.h"
#include "base/varint.h"
#include "storage/keyspace.h"
#include "storage/leveldb/leveldb_block.h"

namespace storage {
namespace {

constexpr RowPosition kBeforeRevisions{0, 0}, kAfterRevisions{UINT64_MAX, UINT32_MAX};

// Empty if it cannot be read.
std::string read_table_block(const io::File& file, BlockLocation location) {
  std::string block(location.bytes, '\0');
  const base::Result<size_t> got = file.read_at(location.offset, block.data(), block.size());
  block.resize(got.ok() ? *got : 0);
  return block;
}

std::optional<std::vector<TableDirectory::Block>> read_revision_blocks(const io::File& file) {
  const std::string index = read_table_block(file, find_index(file).value_or(BlockLocation()));
  BlockCursor handles, rows;
  if (!handles.open(index)) return std::nullopt;
  std::vector<TableDirectory::Block> blocks;
  RowPosition last = kBeforeRevisions;
  for (bool has_more = true; has_more && handles.next();) {
    std::string_view handle = handles.value();
    uint64_t offset = 0, bytes = 0;
    if (!base::take_strict_varint(&handle, &offset) || !base::take_strict_varint(&handle, &bytes)) return std::nullopt;
    if (offset > INT32_MAX || bytes > INT32_MAX - kBlockTailBytes) return std::nullopt;
    bytes += kBlockTailBytes;
    has_more = RowPosition::of(handles.key()) < kAfterRevisions;
    if (has_more) {
      last = RowPosition::of(handles.key());
    } else {
      // With the index's bound, every later revision would be looked for in this block.
      const std::string block = read_table_block(file, {offset, bytes});
      if (!rows.open(block)) return std::nullopt;
      while (rows.next() && RowPosition::of(rows.key()) < kAfterRevisions) last = RowPosition::of(rows.key());
    }
    blocks.push_back({last.main, last.sub, static_cast<uint32_t>(offset + bytes)});
  }
  blocks.shrink_to_fit();
  return blocks;
}

}  // namespace

// The key of a revision is its bucket, u64be main, '_' and u64be sub. An index has shortened keys.
RowPosition RowPosition::of(std::string_view key) {
  std::array<char, 18> padded{};
  key.copy(padded.data(), padded.size());
  const auto order = static_cast<uint8_t>(padded[0]) <=> static_cast<uint8_t>(Bucket::kKey);
  if (std::is_neq(order)) return std::is_lt(order) ? kBeforeRevisions : kAfterRevisions;
  return {base::load_be64(&padded[1]), static_cast<uint32_t>(std::min<uint64_t>(base::load_be64(&padded[10]), UINT32_MAX))};
}

std::span<const TableDirectory::Block> TableDirectory::Table::blocks() {
  if (has_blocks_) return blocks_;
  const std::shared_ptr<const io::File> opened = file();
  std::optional<std::vector<Block>> read = opened != nullptr ? read_revision_blocks(*opened) : std::nullopt;
  if (!read) return {};
  const std::lock_guard hold(mutex_);
  if (!has_blocks_) blocks_ = std::move(*read);
  has_blocks_ = true;
  return blocks_;
}

std::shared_ptr<const io::File> TableDirectory::Table::file() {
  if (const std::lock_guard hold(mutex_); kept_file_ != nullptr) return kept_file_;
  base::Result<std::unique_ptr<io::File>> opened = directory_.disk_.open(path_, io::OpenMode::kRead);
  if (!opened.ok()) return nullptr;
  std::shared_ptr<const io::File> shared = std::move(*opened);
  const std::lock_guard hold(mutex_);
  if (--directory_.files_left_ >= 0 && kept_file_ == nullptr) {
    kept_file_ = shared;
  } else {
    ++directory_.files_left_;
  }
  return shared;
}

void TableDirectory::follow_manifest(uint64_t offset, std::string_view bytes) {
  if (offset == 0) manifest_ = Manifest();
  // Records are cut at the ends of the file's blocks, so they keep their place in a block.
  const size_t start = offset % kRecordBlockBytes;
  const std::string aligned = std::string(start, '\0').append(bytes);
  for (RecordReader edits(aligned, start); edits.next();) manifest_.apply(edits.record());
  publish();
}

void TableDirectory::publish() {
  std::erase_if(tables_, [this](const auto& table) { return !manifest_.tables.contains(table.first); });
  // A deeper level is older. The tables of level 0 overlap, so each is a run.
  std::map<int64_t, std::vector<Entry>> by_age;
  for (const auto& [number, listed] : manifest_.tables) {
    const RowPosition first = RowPosition::of(listed.first), last = RowPosition::of(listed.last);
    if (first == kAfterRevisions || last == kBeforeRevisions) continue;
    std::shared_ptr<Table>& table = tables_[number];
    if (table == nullptr) table = std::make_shared<Table>(*this, io::join(dir_, leveldb_file_name(number, ".ldb")));
    const int64_t age = listed.level == 0 ? static_cast<int64_t>(number) : -static_cast<int64_t>(listed.level);
    by_age[age].push_back({first, last, table});
  }
  Runs sorted;
  for (auto& [age, run] : by_age) std::ranges::sort(sorted.emplace_back(std::move(run)), {}, &Entry::last);
  auto other = std::make_shared<const Runs>(std::move(sorted));
  const std::lock_guard hold(mutex_);
  runs_.swap(other);  // The files of the old runs are closed outside the lock.
}

std::shared_ptr<const TableDirectory::Runs> TableDirectory::runs() const {
  const std::lock_guard hold(mutex_);
  return runs_;
}

bool TableDirectory::overlap_up_to(uint64_t main) const {
  const std::shared_ptr<const Runs> current = runs();
  std::vector<std::pair<RowPosition, RowPosition>> ranges;
  for (const std::vector<Entry>& run : *current) {
    for (const Entry& entry : run) {
      if (entry.first.main <= main) ranges.emplace_back(entry.first, entry.last);
    }
  }
  std::ranges::sort(ranges);
  return std::ranges::adjacent_find(ranges, [](const auto& a, const auto& b) { return b.first <= a.second; }) != ranges.end();
}

}  // namespace storage
