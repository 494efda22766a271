#include "datadir/repair/store_from_log.h"

#include <algorithm>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "cluster/paths.h"
#include "datadir/data_dir.h"
#include "datadir/found_store.h"
#include "datadir/member_log.h"
#include "datadir/proof/logged_puts.h"
#include "datadir/repair/log_replay.h"
#include "datadir/repair/set_aside.h"
#include "io/overlay_disk.h"
#include "storage/leveldb/leveldb_records.h"
#include "wire/codec.h"

namespace datadir {
namespace {

using base::Code;
using base::Index;
using base::Result;
using base::Status;

constexpr size_t kRewrittenValuesMax = 100'000;  // at a time

// LevelDB's own logs hold the writes that are not in a table yet.
enum class Cut { kAtDamage, kAllRecentWrites };

// Keeps a copy of what it cuts off in member/recent.set-aside-N. Returns whether it has cut anything.
Result<bool> cut_recent_writes(io::Disk& disk, const std::string& member_dir, Cut cut) {
  const std::string store = cluster::Paths{member_dir}.store(), copies = cluster::Paths{member_dir}.recent_writes();
  Result<std::vector<std::string>> names = disk.list(store);
  if (!names.ok()) return names.status();
  std::erase_if(*names, [](const std::string& name) { return !storage::is_log_name(name); });
  std::ranges::sort(*names, {}, [](const std::string& name) { return std::pair(name.size(), name); });
  std::vector<std::pair<std::string, size_t>> lengths;
  for (const std::string& name : *names) {
    const Result<std::string> bytes = io::read_file(disk, io::join(store, name), storage::kLogFileBytesMax);
    if (!bytes.ok() && bytes.status().cause() != base::Cause::kIoError) return bytes.status();
    storage::RecordReader reader(bytes.ok() ? std::string_view(*bytes) : std::string_view());
    const bool keeps_some = bytes.ok() && cut == Cut::kAtDamage && lengths.empty();
    while (keeps_some && reader.next()) continue;
    if (keeps_some ? !reader.broken() : bytes.ok() && bytes->empty()) continue;
    lengths.emplace_back(io::join(store, name), keeps_some ? reader.start() : 0);
    Status copied = io::make_dirs(disk, copies);
    if (copied.ok() && bytes.ok()) copied = io::write_file_durably(disk, io::join(copies, name), *bytes);
    if (!copied.ok()) return copied;
  }
  if (lengths.empty()) return false;
  if (Status aside = set_aside(disk, copies).status(); !aside.ok()) return aside;
  prune_set_aside(disk, copies);
  // The newest first, so that a kill leaves no gap.
  for (auto length = lengths.rbegin(); length != lengths.rend(); ++length) {
    const auto how = length->second == 0 ? io::OpenMode::kTruncate : io::OpenMode::kReadWrite;
    const Result<std::unique_ptr<io::File>> file = disk.open(length->first, how);
    Status done = file.ok() ? (*file)->truncate(length->second) : file.status();
    if (done.ok()) done = (*file)->sync();
    if (!done.ok()) return done;
  }
  return true;
}

Result<Index> repair_with(const cluster::Config& config, io::Disk& disk, Cut cut) {
  const Result<bool> was_cut = cut_recent_writes(disk, config.member_dir(), cut);
  if (!was_cut.ok()) return was_cut.status();
  FoundStore store{.kind = FoundStore::Kind::kOurs, .path = config.paths().store()};
  const auto engine = storage::LevelDbEngine::open(disk, store.path, store_options(config));
  if (!engine.ok()) return engine.status();
  const Result<size_t> rewritten = rewrite_values(**engine, disk, config.effective_wal_dir(), {}, UINT64_MAX);
  if (!rewritten.ok()) return rewritten.status();
  Result<StoreHead> head = read_store_head(**engine);
  if (!head.ok()) return head.status();
  store.head = std::move(*head);
  if (Status read = check_all_rows(**engine); !read.ok()) return read;
  if (store.head.is_installing) return Status(Code::kDataLoss, "a snapshot was being installed");

  const auto fits = [&](const storage::WalContents& log) { return check_log_of_store(disk, config, store, log.start, log); };
  if (visit_log(config, disk, fits).ok()) {
    if (!*was_cut && *rewritten == 0) return Status(Code::kFailedPrecondition, "its recent writes and its values are sound");
    return store.head.index;
  }
  const Result<storage::Wal::Read> older = read_log_for_replay(config, disk, store.head.index);
  const Status replayed = older.ok() ? fits(older->contents) : older.status();
  return replayed.ok() ? Result<Index>(store.head.index) : replayed;
}

}  // namespace

Status check_all_rows(const storage::Engine& store) {
  const std::unique_ptr<storage::EngineIterator> row = store.iterate_outlines();
  std::string value;
  for (row->seek(std::string(1, '\0')); row->valid(); row->next()) {
    if (Status read = row->read_value(&value); !read.ok()) return read;
  }
  return row->status();
}

Result<size_t> rewrite_values(storage::LevelDbEngine& store, io::Disk& disk, const std::string& wal_dir,
                              std::string_view first_row, uint64_t bytes_max) {
  std::multimap<std::string, std::string, std::less<>> damaged;  // keys, and their rows
  const std::unique_ptr<storage::EngineIterator> row = store.iterate_outlines();
  std::string value;
  uint64_t bytes = 0;
  row->seek(first_row.empty() ? std::string_view("\0", 1) : first_row);
  for (; row->valid() && bytes < bytes_max && damaged.size() < kRewrittenValuesMax; row->next()) {
    bytes += row->value_bytes();
    wire::KeyValue pair;
    if (!row->read_value(&value).ok() && wire::parse(row->value(), pair)) damaged.emplace(pair.key, row->key());
  }
  const size_t found = damaged.size();
  const Result<std::vector<storage::wal::SegmentName>> segments = storage::Wal::segments(disk, wal_dir);
  if (!segments.ok()) return segments.status();
  if (damaged.empty() || segments->empty()) return size_t{0};

  const auto on_put = [&](const wire::PutRequest& put) {
    auto [at, end] = damaged.equal_range(put.key);
    if (at == end) return;
    std::string part;
    wire::append(wire::KeyValue{{}, 0, 0, 0, put.value, 0}, part);
    while (at != end) at = store.rewrite_long_part(at->second, part).ok() ? damaged.erase(at) : std::next(at);
  };
  const auto on_entry = [&](const storage::WalEntry& entry) -> Result<bool> {
    for_each_put(entry, on_put);
    return damaged.empty();
  };
  // It ends with an error if a value is not in the log.
  (void)storage::Wal::scan(disk, wal_dir, Index(segments->front().first_index), {on_entry, [](const storage::WalSnapshot&) {}});
  return found - damaged.size();
}

Result<Index> repair_store_in_place(const cluster::Config& config, io::Disk& disk) {
  if (Status present = disk.stat(config.paths().store_current()).status(); !present.ok()) return present;
  if (Status free = open_locked(disk, config.paths().store_lock(), io::OpenMode::kCreate, nullptr).status(); !free.ok())
    return free;
  Status error;
  for (const Cut cut : {Cut::kAtDamage, Cut::kAllRecentWrites}) {
    io::OverlayDisk trial(disk);
    error = repair_with(config, trial, cut).status();
    if (error.ok()) return repair_with(config, disk, cut);
    if (error.code() == Code::kFailedPrecondition) break;
  }
  return error;
}

}  // namespace datadir
