#include "datadir/repair/reached_index.h"

#include <algorithm>
#include <array>
#include <memory>
#include <string_view>
#include <vector>

#include "base/bytes.h"
#include "base/crc32c.h"
#include "cluster/paths.h"
#include "datadir/member_database.h"
#include "io/bad_blocks.h"
#include "io/zeros.h"
#include "storage/keyspace.h"
#include "storage/leveldb/leveldb_records.h"
#include "storage/recovery_advice.h"
#include "storage/salvage/salvage_engine.h"

namespace datadir {
namespace {

using base::Index;
using base::Result;
using storage::kRecordBlockBytes;

// A fragment of LevelDB's log: u32 checksum of the rest | u16 length | u8 type | data. Each block begins with one.
constexpr size_t kFragmentLengthAt = 4, kFragmentTypeAt = 6, kFragmentHeadBytes = 7;
constexpr size_t kZeroTailBytes = 16;  // no write ends with so many
// proof/last_request.h has the layout.
constexpr size_t kLastRequestRowBytes = 28, kRequestIndexAt = 16;

std::string applied_index_key() { return storage::row_key(storage::Bucket::kMeta, "consistent_index"); }

// Whether the record at `start` is the beginning of a write whose end never reached the disk.
bool is_unfinished_write(std::string_view file, size_t start) {
  if (file.size() < kZeroTailBytes || io::is_all_zeros(file.substr(file.size() - kZeroTailBytes))) return true;
  const size_t last_block = file.size() / kRecordBlockBytes * kRecordBlockBytes;
  const std::string_view fragment = file.substr(std::max(start, last_block));
  if (fragment.size() < kFragmentHeadBytes) return true;
  const size_t length = base::load_le32(fragment.data() + kFragmentLengthAt - 2) >> 16;
  // With a fitting checksum, only the length is damaged.
  return length > fragment.size() - kFragmentHeadBytes &&
         storage::unmasked_crc(base::load_le32(fragment.data())) != base::crc32c(fragment.substr(kFragmentTypeAt));
}

// The bytes from `start` on, without the heads that interrupt a record at each block.
std::string join_fragments(std::string_view file, size_t start) {
  std::string joined;
  for (size_t at = start; at + kFragmentHeadBytes < file.size();) {
    const size_t end = (at / kRecordBlockBytes + 1) * kRecordBlockBytes;
    joined += file.substr(at + kFragmentHeadBytes, end - at - kFragmentHeadBytes);
    at = end;
  }
  return joined;
}

// The value of the last put of that row; empty if there is none. A put is 1 | key length | key | value length | value.
std::string_view last_put(std::string_view writes, std::string_view key, size_t value_bytes) {
  std::string head{'\1', static_cast<char>(key.size())};
  head.append(key).push_back(static_cast<char>(value_bytes));
  const size_t at = writes.rfind(head);
  const std::string_view value = at == std::string_view::npos ? std::string_view() : writes.substr(at + head.size());
  return value.size() < value_bytes ? std::string_view() : value.substr(0, value_bytes);
}

// A client's value may look like these rows, but the real ones follow it in each finished write. No checksum confirms them. A
// write has the index twice, and that of its last request, which is no higher: one damaged number does not raise the median.
Index last_index_in(std::string_view writes) {
  const std::string_view applied = last_put(writes, applied_index_key(), sizeof(uint64_t));
  const std::string_view request = last_put(writes, storage::kLastRequestKey, kLastRequestRowBytes);
  const uint64_t index = applied.empty() ? 0 : base::load_be64(applied.data());
  if (request.empty()) return Index(index);
  std::array numbers{index, base::load_be64(request.data()), base::load_be64(request.data() + kRequestIndexAt)};
  std::ranges::sort(numbers);
  return Index(numbers[1]);
}

Index index_behind_damage_of(io::Disk& disk, const std::string& path) {
  const Result<std::unique_ptr<io::File>> file = disk.open(path, io::OpenMode::kRead);
  const Result<uint64_t> size = file.ok() ? (*file)->size() : file.status();
  std::string bytes;
  if (!size.ok() || *size > storage::kLogFileBytesMax || !io::read_around_bad_blocks(**file, 0, *size, &bytes).ok()) return {};
  storage::RecordReader reader(bytes);
  while (reader.next()) continue;
  if (!reader.broken()) return {};
  const bool is_last = !reader.has_later_record([](std::string_view data) { return !data.empty(); });
  return is_last && is_unfinished_write(bytes, reader.start()) ? Index() : last_index_in(join_fragments(bytes, reader.start()));
}

}  // namespace

Index index_behind_damage(io::Disk& disk, const std::string& store_dir) {
  const Result<std::vector<std::string>> names = disk.list(store_dir);
  Index reached;
  for (const std::string& name : names.ok() ? *names : std::vector<std::string>()) {
    if (storage::is_log_name(name)) reached = std::max(reached, index_behind_damage_of(disk, io::join(store_dir, name)));
  }
  return reached;
}

Index exported_index(io::Disk& disk, const std::string& member_dir) {
  const MemberDatabase database(disk, member_dir);
  const Result<StoreHead> head = database.head();
  return head.ok() && !database.is_snapshot_file() ? head->index : Index();
}

Index index_in_remains(io::Disk& disk, const std::string& member_dir) {
  const std::string store_dir = cluster::Paths{member_dir}.store();
  Index reached = index_behind_damage(disk, store_dir);
  const Result<std::unique_ptr<storage::SalvageEngine>> remains = storage::SalvageEngine::open(disk, store_dir);
  std::string row;
  if (remains.ok() && (*remains)->get(applied_index_key(), &row).ok() && row.size() == sizeof(uint64_t)) {
    reached = std::max(reached, Index(base::load_be64(row.data())));
  }
  return std::max(reached, exported_index(disk, member_dir));
}

base::Status check_log_reaches(Index reached, Index last, const std::string& wal_dir) {
  if (reached <= last) return {};
  return {base::Code::kDataLoss, "the log in " + wal_dir + " ends at entry " + std::to_string(last.value()) +
                                     ", but the store had applied entry " + std::to_string(reached.value()) +
                                     ": acknowledged writes are lost; " + std::string(storage::kRecoveryAdvice)};
}

}  // namespace datadir
