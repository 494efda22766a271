#include "datadir/repair/store_from_log.h"

#include <algorithm>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "base/log.h"
#include "cluster/paths.h"
#include "datadir/data_dir.h"
#include "datadir/found_store.h"
#include "datadir/member_log.h"
#include "datadir/proof/logged_puts.h"
#include "datadir/repair/past_repairs.h"
#include "datadir/repair/set_aside.h"
#include "datadir/repair/store_finding.h"
#include "io/bad_blocks.h"
#include "io/disk_wrappers.h"
#include "io/overlay_disk.h"
#include "storage/bolt/database_engine.h"
#include "storage/leveldb/leveldb_records.h"
#include "storage/leveldb/value_files.h"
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
  std::vector<std::pair<std::string, std::string>> kept;  // paths, and what remains of them
  for (const std::string& name : *names) {
    const Result<std::string> bytes = io::read_file_around_bad_blocks(disk, io::join(store, name), storage::kLogFileBytesMax);
    if (!bytes.ok()) return bytes.status();
    storage::RecordReader reader(*bytes);
    const bool keeps_some = cut == Cut::kAtDamage && kept.empty();
    while (keeps_some && reader.next()) continue;
    if (keeps_some ? !reader.broken() : bytes->empty()) continue;
    kept.emplace_back(io::join(store, name), bytes->substr(0, keeps_some ? reader.start() : 0));
    Status copied = io::make_dirs(disk, copies);
    if (copied.ok()) copied = io::write_file_durably(disk, io::join(copies, name), *bytes);
    if (!copied.ok()) return copied;
  }
  if (kept.empty()) return false;
  if (Status aside = set_aside(disk, copies).status(); !aside.ok()) return aside;
  prune_set_aside(disk, copies);
  // The newest first, so that a kill leaves no gap. Each is replaced, because a trial cannot copy a file with a bad block.
  for (auto file = kept.rbegin(); file != kept.rend(); ++file) {
    if (Status done = io::write_file_durably(disk, file->first, file->second); !done.ok()) return done;
  }
  return true;
}

// For a trial. An OverlayDisk would copy each value file that is written to into memory.
class UnwrittenValues final : public io::ForwardingDisk {
 public:
  using ForwardingDisk::ForwardingDisk;
  Result<std::unique_ptr<io::File>> open(const std::string& path, io::OpenMode how, uint32_t mode) override {
    if (how == io::OpenMode::kRead || !path.ends_with(storage::kValueFileSuffix)) return ForwardingDisk::open(path, how, mode);
    Result<std::unique_ptr<io::File>> file = ForwardingDisk::open(path, io::OpenMode::kRead, mode);
    if (!file.ok()) return ForwardingDisk::open(path, how, mode);
    return std::unique_ptr<io::File>(std::make_unique<UnwrittenFile>(std::move(*file)));
  }

 private:
  class UnwrittenFile final : public io::ForwardingFile {
   public:
    using ForwardingFile::ForwardingFile;
    Status write_at(uint64_t /*offset*/, std::string_view /*bytes*/) override { return {}; }
    Status sync() override { return {}; }
  };
  std::unique_ptr<io::File> wrap(std::unique_ptr<io::File> file) override { return file; }
};

struct Rewritten {
  size_t count = 0, count_from_log = 0;
  Status rest;  // why the rows that were looked at are not all sound now
};

Result<Rewritten> rewrite_damaged(storage::LevelDbEngine& store, io::Disk& disk, const std::string& wal_dir,
                                  std::string_view first_row, uint64_t bytes_max, const std::string& exported) {
  struct Damaged {
    std::string row;
    Status error;
  };
  std::multimap<std::string, Damaged, std::less<>> damaged;  // by key
  Rewritten result;
  const std::unique_ptr<storage::EngineIterator> row = store.iterate_outlines();
  std::string value, first_damaged, last_damaged;
  uint64_t bytes = 0;
  for (row->seek(first_row.empty() ? std::string_view("\0", 1) : first_row); row->valid() && bytes < bytes_max; row->next()) {
    bytes += row->value_bytes();
    const Status read = row->read_value(&value);
    if (read.ok()) continue;
    wire::KeyValue pair;
    if (damaged.size() < kRewrittenValuesMax && wire::parse(row->value(), pair)) {
      last_damaged = row->key();
      if (damaged.empty()) first_damaged = last_damaged;
      damaged.emplace(pair.key, Damaged{std::string(row->key()), {read.code(), cause_of(read), read.cause()}});
    } else {
      result.rest = read;
    }
  }
  if (result.rest.ok()) result.rest = row->status();
  if (damaged.empty()) return result;
  const Result<std::vector<storage::wal::SegmentName>> segments = storage::Wal::segments(disk, wal_dir);
  if (!segments.ok()) return segments.status();

  Status write_error;
  const auto on_put = [&](const wire::PutRequest& put) {
    auto [at, end] = damaged.equal_range(put.key);
    if (at == end) return;
    std::string part;
    wire::append(wire::KeyValue{{}, 0, 0, 0, put.value, 0}, part);
    while (at != end) {
      const Status written = store.rewrite_long_part(at->second.row, part);
      if (!written.ok() && written.code() != Code::kNotFound) write_error = written;
      result.count += written.ok() ? 1 : 0;
      at = written.ok() ? damaged.erase(at) : std::next(at);
    }
  };
  const auto on_entry = [&](const storage::WalEntry& entry) -> Result<bool> {
    for_each_put(entry, on_put);
    return damaged.empty();
  };
  // A scan ends with an error at the end of the log, or at damage, after which the next segment may still have the put.
  for (size_t next = 0; next < segments->size() && !damaged.empty();) {
    Index last((*segments)[next].first_index);
    const auto note_entry = [&](const storage::WalEntry& entry) {
      last = std::max(last, entry.index);
      return on_entry(entry);
    };
    (void)storage::Wal::scan(disk, wal_dir, Index((*segments)[next].first_index),
                             {note_entry, [](const storage::WalSnapshot&) {}});
    while (next < segments->size() && (*segments)[next].first_index <= last.value()) ++next;
  }
  result.count_from_log = result.count;
  if (!damaged.empty()) {
    // The store's own checksum tells whether a value is the right one, so any file may offer it.
    const auto file = storage::bolt::DatabaseEngine::open_unchecked(disk, exported);
    const std::unique_ptr<storage::EngineIterator> copy = file.ok() ? (*file)->iterate() : nullptr;
    if (copy != nullptr) copy->seek(first_damaged);
    for (; copy != nullptr && copy->valid() && copy->key() <= last_damaged && !damaged.empty(); copy->next()) {
      wire::KeyValue pair;
      if (wire::parse(copy->value(), pair)) on_put({.key = pair.key, .value = pair.value});
    }
  }
  if (!write_error.ok()) base::log::warn("cannot write a damaged value again", {{"error", write_error}});
  if (!damaged.empty()) result.rest = damaged.begin()->second.error;
  return result;
}

// Changes the store on `store_disk`, and only reads `disk`.
Result<RepairedStore> repair_with(const cluster::Config& config, io::Disk& disk, io::Disk& store_disk, Cut cut) {
  const std::string wal_dir = config.effective_wal_dir();
  const Result<bool> was_cut = cut_recent_writes(store_disk, config.member_dir(), cut);
  if (!was_cut.ok()) return was_cut.status();
  FoundStore store{.kind = FoundStore::Kind::kOurs, .path = config.paths().store()};
  const auto engine = storage::LevelDbEngine::open(store_disk, store.path, store_options(config));
  if (!engine.ok()) return engine.status();
  const Result<Rewritten> rewritten = rewrite_damaged(**engine, disk, wal_dir, {}, UINT64_MAX, config.paths().database());
  if (!rewritten.ok() || !rewritten->rest.ok()) return rewritten.ok() ? rewritten->rest : rewritten.status();
  Result<StoreHead> head = read_store_head(**engine);
  if (!head.ok()) return head.status();
  store.head = std::move(*head);
  if (store.head.is_installing) return Status(Code::kDataLoss, "a snapshot was being installed");

  const Result<storage::Wal::Read> read = storage::Wal::read_newest(disk, wal_dir, wal_options(config));
  if (!read.ok()) return read.status();
  const storage::WalContents& log = read->contents;
  const Status fit = check_log_of_store(disk, config, store, log.start, log);
  if (fit.ok() && !*was_cut && rewritten->count == 0) {
    return Status(Code::kFailedPrecondition, "its recent writes and its values are sound");
  }
  if (fit.ok()) return RepairedStore{store.head.index, std::nullopt};
  if (store.head.index >= log.start.index) return fit;
  Result<OlderEntries> older = OlderEntries::find(disk, wal_dir, store.head.index, log.start);
  if (!older.ok()) return older.status();
  // The store is compared with the log as it was at the store's last entry.
  storage::WalContents older_log;
  older_log.start = older->start();
  if (Status older_fit = check_log_of_store(store_disk, config, store, older_log.start, older_log); !older_fit.ok())
    return older_fit;
  return RepairedStore{store.head.index, std::move(*older)};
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

const char* rewrite_values(storage::LevelDbEngine& store, io::Disk& disk, const cluster::Config& config,
                           std::string_view first_row, uint64_t bytes_max) {
  const Result<Rewritten> rewritten =
      rewrite_damaged(store, disk, config.effective_wal_dir(), first_row, bytes_max, config.paths().database());
  if (!rewritten.ok() || rewritten->count == 0) return nullptr;
  return rewritten->count_from_log > 0 ? kOwnLogSource : kExportSource;
}

Result<RepairedStore> repair_store_in_place(const cluster::Config& config, io::Disk& disk) {
  if (Status present = disk.stat(config.paths().store_current()).status(); !present.ok()) return present;
  if (Status free = open_locked(disk, config.paths().store_lock(), io::OpenMode::kCreate, nullptr).status(); !free.ok())
    return free;
  Status error;
  for (const Cut cut : {Cut::kAtDamage, Cut::kAllRecentWrites}) {
    io::OverlayDisk overlay(disk);
    UnwrittenValues trial(overlay);
    error = repair_with(config, disk, trial, cut).status();
    if (error.ok()) return repair_with(config, disk, disk, cut);
    if (error.code() == Code::kFailedPrecondition) break;
  }
  return error;
}

}  // namespace datadir
