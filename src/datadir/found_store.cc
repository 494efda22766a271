#include "datadir/found_store.h"

#include <algorithm>
#include <span>

#include "base/bytes.h"
#include "base/log.h"
#include "datadir/directory_state.h"
#include "datadir/force_new_cluster.h"
#include "datadir/member_database.h"
#include "datadir/received_database.h"
#include "datadir/snapshot_file.h"
#include "io/overlay_disk.h"
#include "storage/damage.h"
#include "storage/keyspace.h"
#include "storage/leveldb/leveldb_engine.h"
#include "storage/leveldb/leveldb_log.h"
#include "storage/recovery_advice.h"

namespace datadir {
namespace {

using base::Code;
using base::Index;
using base::Result;
using base::Status;

// LevelDB writes when it opens; the overlay keeps those writes in memory.
Result<StoreHead> head_of_leveldb(io::Disk& disk, const std::string& path, const WaitForLock& wait) {
  Result<std::unique_ptr<io::File>> lock = open_locked(disk, io::join(path, "LOCK"), io::OpenMode::kCreate, wait);
  if (!lock.ok()) return lock.status();
  io::OverlayDisk overlay(disk);
  Result<std::unique_ptr<storage::LevelDbEngine>> engine = storage::LevelDbEngine::open(overlay, path);
  if (!engine.ok()) return engine.status();
  Result<StoreHead> head = read_store_head(**engine);
  const std::unique_ptr<storage::EngineIterator> row = (*engine)->iterate_outlines();
  row->seek_to_last_before(storage::bucket_end(storage::Bucket::kKey));
  const bool has_write =
      row->valid() && row->key().starts_with(static_cast<char>(storage::Bucket::kKey)) && row->key().size() > sizeof(uint64_t);
  if (head.ok()) head->revision = has_write ? static_cast<int64_t>(base::load_be64(row->key().data() + 1)) : 1;
  return head;
}

std::string text(Index index) { return std::to_string(index.value()); }

Status mismatch(std::string what) {
  return Status(Code::kDataLoss, std::move(what) + "; " + std::string(storage::kRecoveryAdvice));
}

// The store must know the members that the log names up to its applied index. Some may be missing because their conf change was
// rejected; if all are, the log belongs to another cluster. Snapshot records of 3.4 and older name no members, so they cannot
// be checked.
Status check_members(const cluster::Config& config, const FoundStore& store, const storage::WalSnapshot& snapshot,
                     const storage::WalContents& log) {
  raft::ConfState state;
  state.voters = snapshot.conf_state.voters;
  state.learners = snapshot.conf_state.learners;
  if (snapshot.index > Index(0) && state.voters.empty()) return {};
  const size_t applied = store.head.index - snapshot.index;
  Result<raft::ConfState> logged = conf_state_after(state, snapshot.index, std::span(log.entries).first(applied));
  if (!logged.ok()) return logged.status();
  std::vector<base::NodeId>& ids = logged->voters;
  ids.insert(ids.end(), logged->learners.begin(), logged->learners.end());
  const auto is_known = [&](base::NodeId id) { return store.head.members.contains(id) || store.head.removed.contains(id); };
  if (ids.empty() || store.head.members.empty() || std::any_of(ids.begin(), ids.end(), is_known)) return {};
  return mismatch("the log in " + config.effective_wal_dir() + " is of another cluster than the store " + store.path +
                  ": none of its members is in it");
}

Result<FoundStore> find_own_store(io::Disk& disk, const std::string& member_dir, const WaitForLock& wait) {
  FoundStore ours;
  ours.path = member_dir + "/store";
  const Result<bool> present = io::exists(disk, ours.path + "/CURRENT");
  if (!present.ok()) return present.status();
  if (!*present) return ours;
  Result<StoreHead> head = head_of_leveldb(disk, ours.path, wait);
  if (!head.ok()) return head.status();
  ours.kind = FoundStore::Kind::kOurs;
  ours.head = std::move(*head);
  return ours;
}

// `is_optional`: one that cannot be read counts as none. It is not needed once we have a store, and it may be incomplete.
Result<FoundStore> find_database(io::Disk& disk, const std::string& member_dir, const WaitForLock& wait, bool is_optional) {
  const MemberDatabase owner(disk, member_dir);
  FoundStore database;
  database.path = owner.path();
  const Result<bool> present = io::exists(disk, database.path);
  if (!present.ok()) return present.status();
  if (!*present) return database;
  Result<std::unique_ptr<io::File>> file = open_locked(disk, database.path, io::OpenMode::kRead, wait);
  if (!file.ok()) return file.status();
  Result<StoreHead> head = owner.head();
  if (!head.ok()) {
    if (!is_optional) return head.status();
    base::log::warn("cannot read the database of Go etcd; using the store, which is older if Go etcd ran here last",
                    {{"store", member_dir + "/store"}, {"error", head.status()}});
    return database;
  }
  if (is_optional && owner.origin() == MemberDatabase::Origin::kCopy) return database;
  database.kind = FoundStore::Kind::kDatabase;
  database.head = std::move(*head);
  database.database_lock = std::move(*file);
  return database;
}

// Rules 2 to 4 of found_store.h. Indexes alone cannot decide: after a copy of the directory was put back, Go etcd writes other
// entries with the indexes and terms that the store has applied. `config`: that of the log; null if it is not to be read.
bool precedes_store(io::Disk& disk, const std::string& member_dir, const cluster::Config* config, const FoundStore& database,
                    const FoundStore& ours) {
  if (!database.head.holds_data()) return false;
  // Releases with an earlier format left the imported file in place, and did not list their copies.
  const bool is_from_outside = MemberDatabase(disk, member_dir).origin() == MemberDatabase::Origin::kOutside &&
                               !storage::has_earlier_format(disk, ours.path);
  bool precedes = database.head.index > ours.head.index || (is_from_outside && database.head.index == ours.head.index);
  if (config == nullptr) return precedes;
  io::OverlayDisk unchanged(disk);  // takes no lock, and works on a read-only file system
  // Opening the log reports what keeps it from being read.
  (void)visit_log(*config, unchanged, [&](const storage::WalContents& log) {
    const Status database_fit = check_log_of_store(disk, *config, database, log.start, log);
    const Status store_fit = check_log_of_store(disk, *config, ours, log.start, log);
    if (database_fit.ok() && (is_from_outside || store_fit.code() == Code::kDataLoss)) precedes = true;
    if (database_fit.code() == Code::kDataLoss && store_fit.ok() && ours.head.holds_data()) precedes = false;
    return Status();
  });
  return precedes;
}

bool is_snapshot_file(io::Disk& disk, const std::string& path) {
  const Result<io::FileInfo> info = disk.stat(path);
  return info.ok() && has_digest(info->size_bytes);
}

// Not kDataLoss, which would start a repair that leaves the file in place.
Status unusable_snapshot_file(const std::string& path, const Status& misfit) {
  return Status(Code::kFailedPrecondition,
                path + " is a snapshot that this member's log cannot continue (" +
                    std::string(storage::without_recovery_advice(misfit.text())) +
                    "); restore it with `etcdutl snapshot restore`, or move it away to start with the member's own data");
}

}  // namespace

Result<FoundStore> find_store(io::Disk& disk, const cluster::Config& config, const WaitForLock& wait) {
  Result<FoundStore> ours = find_own_store(disk, config.member_dir(), wait);
  const bool is_snapshot = is_snapshot_file(disk, MemberDatabase(disk, config.member_dir()).path());
  if (!ours.ok() && !storage::is_unreadable(ours.status())) return ours;
  const bool has_store = !ours.ok() || ours->kind == FoundStore::Kind::kOurs;
  Result<FoundStore> database = find_database(disk, config.member_dir(), wait, has_store && !is_snapshot);
  if (!database.ok()) return database;
  if (database->kind == FoundStore::Kind::kNone) return ours;
  const bool is_comparable = has_store && ours.ok() && !is_snapshot;
  database->displaces_store = !is_comparable || database->head.index <= ours->head.index;
  if (!has_store) return database;
  if (is_comparable) {
    if (precedes_store(disk, config.member_dir(), &config, *database, *ours)) return database;
    if (database->head.index > ours->head.index) {
      base::log::warn("ignoring data that does not fit the log; an earlier copy of the directory seems to have been put back",
                      {{"ignored", database->path}, {"used", ours->path}});
    }
    return ours;
  }
  Status misfit;
  (void)visit_log(config, disk, [&](const storage::WalContents& log) {
    misfit = check_log_of_store(disk, config, *database, log.start, log);
    return Status();
  });
  if (misfit.ok()) return database;
  if (is_snapshot) return unusable_snapshot_file(database->path, misfit);
  return ours;
}

Result<bool> is_leveldb_store_newer(io::Disk& disk, const std::string& member_dir, const std::string& wal_dir,
                                    const WaitForLock& wait) {
  Result<bool> present = io::exists(disk, member_dir + "/store/CURRENT");
  if (!present.ok() || !*present) return present;
  present = io::exists(disk, MemberDatabase(disk, member_dir).path());
  if (!present.ok() || !*present) return present.ok() ? Result<bool>(true) : present;
  const Result<FoundStore> ours = find_own_store(disk, member_dir, wait);
  if (!ours.ok()) return ours.status();
  const Result<FoundStore> database = find_database(disk, member_dir, wait, true);
  if (!database.ok()) return database.status();
  cluster::Config config = cluster::Config::defaults();
  config.data_dir = io::parent(member_dir);
  config.wal_dir = wal_dir;
  return !precedes_store(disk, member_dir, wal_dir.empty() ? nullptr : &config, *database, *ours);
}

bool is_database_current(io::Disk& disk, const std::string& member_dir) {
  io::OverlayDisk unchanged(disk);  // takes no lock, and works on a read-only file system
  const Result<StoreHead> ours = head_of_leveldb(unchanged, member_dir + "/store", nullptr);
  const Result<StoreHead> database = MemberDatabase(disk, member_dir).head();
  return ours.ok() && database.ok() && database->index >= ours->index;
}

Status check_log_of_store(io::Disk& disk, const cluster::Config& config, const FoundStore& store,
                          const storage::WalSnapshot& snapshot, const storage::WalContents& log) {
  const bool tolerates_truncation = config.unsafe_no_fsync || config.force_new_cluster;
  // Also without a store: opening the log would cut it, and a repair would then take it for sound.
  if (log.is_shortened && store.kind != FoundStore::Kind::kDatabase && !tolerates_truncation) {
    return mismatch("the last file of the log in " + config.effective_wal_dir() +
                    " ends in the middle of a record, and the rest is lost: if this is a copy, it is not complete");
  }
  const Index applied_index = store.head.index, last = log.entries.empty() ? snapshot.index : log.entries.back().index;
  if (applied_index < snapshot.index || store.head.is_installing) {
    const std::string received = received_database_path(config.snap_dir(), snapshot.index);
    const Result<bool> present = io::exists(disk, received);
    if (!present.ok()) return present.status();
    if (*present) return check_received_database(disk, received);
    if (store.head.is_installing) return {};  // perhaps of an earlier snapshot; finish_installation() checks
    if (store.kind == FoundStore::Kind::kNone) {
      return mismatch("there is no store in " + config.member_dir() + " though the log in " + config.effective_wal_dir() +
                      " begins after entry " + text(snapshot.index) +
                      ": it was deleted, its disk is not mounted, or --data-dir has changed");
    }
    return mismatch("the store " + store.path + " ends at entry " + text(applied_index) +
                    ", before the snapshot of the log at " + text(snapshot.index) + ": the store was damaged or replaced");
  }
  const Index committed = std::max(log.state.commit, applied_index);
  if (config.force_new_cluster && committed > last) {
    base::log::error("adjusted commit index is ahead of the last WAL entry",
                     {{"adjusted-commit-index", committed.value()}, {"last-wal-entry-index", last.value()}});
    return Status(Code::kDataLoss,
                  "adjusted commit index " + text(committed) + " exceeds the last WAL entry index " + text(last));
  }
  if (applied_index > last) {
    return mismatch("the store " + store.path + " holds entry " + text(applied_index) + " but the log ends at " + text(last) +
                    ": the log was damaged or replaced");
  }
  if (applied_index == Index(0)) return {};
  const auto term_of = [&](Index index) {
    return index <= snapshot.index ? snapshot.term : log.entries[index - snapshot.index - 1].term;
  };
  // Go etcd updates the index and the term separately, and may commit in between.
  const base::Term logged = term_of(applied_index);
  if (store.head.term > base::Term(0) && store.head.term != logged && store.head.term != term_of(applied_index - 1)) {
    return mismatch("the store " + store.path + " has entry " + text(applied_index) + " of term " +
                    std::to_string(store.head.term.value()) + ", the log in " + config.effective_wal_dir() +
                    " has it of term " + std::to_string(logged.value()) +
                    ": they belong to different members, or one of them was replaced");
  }
  return check_members(config, store, snapshot, log);
}

}  // namespace datadir
