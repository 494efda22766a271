#include "datadir/repair/recent_writes.h"

#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "cluster/paths.h"
#include "datadir/data_dir.h"
#include "datadir/found_store.h"
#include "datadir/repair/set_aside.h"
#include "io/bad_blocks.h"
#include "io/overlay_disk.h"
#include "storage/leveldb/leveldb_records.h"

namespace datadir {
namespace {

using base::Code;
using base::Result;
using base::Status;

// LevelDB's own logs hold the writes that are not in a table yet. A copy of what is cut off stays in member/recent.set-aside-N.
// Returns whether it has cut anything.
Result<bool> cut_recent_writes(io::Disk& disk, const std::string& member_dir) {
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
    const bool keeps_some = kept.empty();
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

// Changes the store on `store_disk`, and only reads `disk`.
Result<EarlierStore> cut_and_open(const cluster::Config& config, io::Disk& disk, io::Disk& store_disk) {
  const Result<bool> was_cut = cut_recent_writes(store_disk, config.member_dir());
  if (!was_cut.ok()) return was_cut.status();
  FoundStore store{.kind = FoundStore::Kind::kOurs, .path = config.paths().store()};
  const auto engine = storage::LevelDbEngine::open(store_disk, store.path, store_options(config));
  Result<StoreHead> head = engine.ok() ? read_store_head(**engine) : engine.status();
  if (!head.ok()) return head.status();
  store.head = std::move(*head);
  if (store.head.is_installing) return Status(Code::kDataLoss, "a snapshot was being installed");

  const std::string wal_dir = config.effective_wal_dir();
  const Result<storage::Wal::Read> read = storage::Wal::read_newest(disk, wal_dir, wal_options(config));
  if (!read.ok()) return read.status();
  const storage::WalContents& log = read->contents;
  const Status fit = check_log_of_store(disk, config, store, log.start, log);
  if (fit.ok() && !*was_cut) return Status(Code::kFailedPrecondition, "no recent write of the store is damaged");
  if (fit.ok()) return EarlierStore{store.head.index, std::nullopt};
  if (store.head.index >= log.start.index) return fit;
  Result<OlderEntries> older = OlderEntries::find(disk, wal_dir, store.head.index, log.start);
  if (!older.ok()) return older.status();
  // The store is compared with the log as it was at the store's last entry.
  storage::WalContents older_log;
  older_log.start = older->start();
  if (Status older_fit = check_log_of_store(store_disk, config, store, older_log.start, older_log); !older_fit.ok())
    return older_fit;
  return EarlierStore{store.head.index, std::move(*older)};
}

}  // namespace

Result<EarlierStore> take_back_recent_writes(const cluster::Config& config, io::Disk& disk) {
  Status done = disk.stat(config.paths().store_current()).status();
  if (done.ok()) done = open_locked(disk, config.paths().store_lock(), io::OpenMode::kCreate, nullptr).status();
  if (io::OverlayDisk trial(disk); done.ok()) done = cut_and_open(config, disk, trial).status();
  return done.ok() ? cut_and_open(config, disk, disk) : done;
}

}  // namespace datadir
