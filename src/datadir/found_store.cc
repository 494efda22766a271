#include "datadir/found_store.h"

#include <algorithm>
#include <optional>
#include <span>

#include "base/bytes.h"
#include "base/log.h"
#include "cluster/paths.h"
#include "datadir/force_new_cluster.h"
#include "datadir/member_database.h"
#include "datadir/member_log.h"
#include "datadir/proof/log_match.h"
#include "datadir/proof/store_choice.h"
#include "datadir/received_database.h"
#include "datadir/repair/reached_index.h"
#include "datadir/snapshot_file.h"
#include "datadir/takeover/old_tools.h"
#include "io/overlay_disk.h"
#include "mvcc/revision.h"
#include "storage/bolt/database_engine.h"
#include "storage/damage.h"
#include "storage/keyspace.h"
#include "storage/leveldb/leveldb_engine.h"
#include "storage/memory_engine.h"
#include "storage/recovery_advice.h"
#include "storage/row_pairs.h"

namespace datadir {
namespace {

using base::Code;
using base::Index;
using base::Result;
using base::Status;

// Our store, open for reading. LevelDB writes when it opens; the overlay keeps those writes in memory.
class OpenStore {
 public:
  explicit OpenStore(io::Disk& disk) : disk_(disk), overlay_(disk) {}

  Result<FoundStore> find(const std::string& member_dir, const WaitForLock& wait) {
    FoundStore found{.path = cluster::Paths{member_dir}.store()};
    const Result<bool> present = io::exists(disk_, cluster::Paths{member_dir}.store_current());
    if (!present.ok()) return present.status();
    if (!*present) return found;
    Result<std::unique_ptr<io::File>> lock =
        open_locked(disk_, cluster::Paths{member_dir}.store_lock(), io::OpenMode::kCreate, wait);
    if (!lock.ok()) return lock.status();
    lock_ = std::move(*lock);
    Result<std::unique_ptr<storage::LevelDbEngine>> engine = storage::LevelDbEngine::open(overlay_, found.path);
    if (!engine.ok()) return engine.status();
    engine_ = std::move(*engine);
    Result<StoreHead> head = read_store_head(*engine_);
    if (!head.ok()) return head.status();
    found.kind = FoundStore::Kind::kOurs;
    found.head = std::move(*head);
    found.head.revision = newest_revision();
    return found;
  }

  // REQUIRES: find() has found it.
  storage::LevelDbEngine& rows() const { return *engine_; }

 private:
  int64_t newest_revision() const {
    const std::unique_ptr<storage::EngineIterator> row = engine_->iterate_outlines();
    row->seek_to_last_before(storage::bucket_end(storage::Bucket::kKey));
    const std::optional<mvcc::ParsedRowKey> key = row->valid() ? mvcc::parse_row_key(row->key()) : std::nullopt;
    return key ? key->revision.main : 1;
  }

  io::Disk& disk_;
  io::OverlayDisk overlay_;
  std::unique_ptr<io::File> lock_;
  std::unique_ptr<storage::LevelDbEngine> engine_;
};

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

// Not kDataLoss, and without a cause: either would start a repair of the store.
Status refusal(std::string text) { return Status(Code::kFailedPrecondition, std::move(text)); }

// A read has failed for a reason that may pass, so it shows nothing about the file.
Status cannot_choose(const cluster::Config& config, const Status& error) {
  if (error.cause() != base::Cause::kIoError) return error;
  return refusal("cannot choose between " + config.member_dir() + "/store and " + config.snap_dir() +
                 "/db: " + std::string(error.text()) + "; try again, and if one of the two stays unreadable, move it away");
}

void warn_of_damaged_database(const cluster::Config& config, const Status& damage) {
  base::log::warn("cannot read the database of Go etcd; using the store, which is older if Go etcd ran here last",
                  {{"store", config.paths().store()}, {"error", damage}});
}

// Beside a store, a damaged one counts as none: it is not needed, and it may be an incomplete copy.
Result<FoundStore> find_database(io::Disk& disk, const cluster::Config& config, const WaitForLock& wait, bool has_store) {
  const MemberDatabase owner(disk, config.member_dir());
  FoundStore database;
  database.path = owner.path();
  const Result<io::FileInfo> info = disk.stat(database.path);
  if (info.status().code() == Code::kNotFound) return database;
  if (!info.ok()) return info.status();
  database.is_snapshot_file = has_digest(info->size_bytes);
  Result<std::unique_ptr<io::File>> file = open_locked(disk, database.path, io::OpenMode::kRead, wait);
  if (!file.ok()) return file.status();
  Result<StoreHead> head = owner.head();
  if (!head.ok()) {
    if (!has_store || database.is_snapshot_file || !storage::is_damage(head.status())) return head.status();
    warn_of_damaged_database(config, head.status());
    return database;
  }
  database.kind = FoundStore::Kind::kDatabase;
  database.head = std::move(*head);
  database.database_lock = std::move(*file);
  return database;
}

// Gathers the facts for choose_store(), if there is a store directory, a database and a readable log.
struct Candidates {
  io::Disk& disk;
  const cluster::Config& config;
  const storage::WalContents& log;
  const OpenStore& open_store;
  Result<FoundStore>& ours;  // not ok: it cannot be opened
  const FoundStore& database;
  bool is_ahead;

  Result<bool> prefers_database() const {
    const Status database_fit = check_log_of_store(disk, config, database, log.start, log);
    Result<StoreFacts> facts = read_facts(database_fit);
    if (!facts.ok()) return cannot_choose(config, facts.status());
    if (choose_store(*facts) == StoreChoice::kReadRows) {
      const Result<RowFacts> rows = read_rows(*facts);
      if (!rows.ok()) return cannot_choose(config, rows.status());
      facts->rows = *rows;
    }
    switch (choose_store(*facts)) {
      case StoreChoice::kDatabase:
        return true;
      case StoreChoice::kRefuseSnapshotFile:
        return refusal(database.path + " is a snapshot that this member's log cannot continue (" +
                       std::string(storage::without_recovery_advice(database_fit.text())) +
                       "); restore it with `etcdutl snapshot restore`, or move it away to start with the member's own data");
      case StoreChoice::kRefuseBoth:
        return refusal(database.path + " holds data that the log in " + config.effective_wal_dir() + " did not write, and " +
                       config.member_dir() +
                       "/store cannot be used; move both away, and the member rebuilds its data from the log");
      case StoreChoice::kRefuseInDoubt:
        return refusal(ours->path + " and " + database.path + " hold different data, and the log in " +
                       config.effective_wal_dir() + " fits both; move " + database.path +
                       " away, or else the store if Go etcd was the last program to run with this log");
      case StoreChoice::kRefuseUnreadable:
        return cannot_choose(config, ours.status());
      default:
        if (ours.ok() || !database_fit.ok()) return false;
        return Status(ours.status().code(),
                      std::string(ours.status().text()) + "; to start on " + database.path + " and the log instead, move " +
                          config.member_dir() + "/store away",
                      ours.status().cause());
    }
  }

  Result<StoreFacts> read_facts(const Status& database_fit) const {
    using Database = StoreFacts::Database;
    if (!database_fit.ok() && !is_misfit(database_fit)) return database_fit;
    StoreFacts facts;
    if (database_fit.ok()) facts.database = database.head.index < log.start.index ? Database::kBeforeSnapshot : Database::kFits;
    facts.is_snapshot_file = database.is_snapshot_file;
    facts.database_is_complete = database.head.index >= log.state.commit && !log.is_shortened;
    const Result<bool> has_diverged = io::exists(disk, config.paths().diverged());
    if (!has_diverged.ok()) return has_diverged.status();
    facts.store_has_diverged = *has_diverged;
    if (!ours.ok() && !storage::is_damage(ours.status())) facts.store = StoreFacts::Store::kUnreadable;
    if (database.is_store_damaged) return facts;
    facts.database_is_ahead = is_ahead;
    ours->is_behind_database = facts.database_is_ahead && database_fit.ok();
    const Result<StoreFacts::Store> store = read_state_of_store();
    if (!store.ok()) return store.status();
    facts.store = *store;
    return facts;
  }

  // As opposed to a check that could not be made.
  static bool is_misfit(const Status& fit) { return storage::is_damage(fit) || fit.code() == Code::kFailedPrecondition; }

  Result<StoreFacts::Store> read_state_of_store() const {
    using Store = StoreFacts::Store;
    const StoreHead& head = ours->head;
    if (head.index > log.start.index + log.entries.size()) return Store::kAheadOfLog;
    if (const Status fit = check_log_of_store(disk, config, *ours, log.start, log); !fit.ok()) {
      return is_misfit(fit) ? Result<Store>(Store::kMisfit) : fit;
    }
    if (!head.holds_data() || head.is_installing || head.index < log.start.index) return Store::kUnfinished;
    if (!head.last_request) return Store::kUnproven;
    const Result<RequestInLog> request = find_request(disk, config.effective_wal_dir(), log, *head.last_request, head.index);
    if (!request.ok()) return request.status();
    return *request == RequestInLog::kFound ? Store::kProven : Store::kUnproven;
  }

  Result<RowFacts> read_rows(const StoreFacts& facts) const {
    using Comparison = RowFacts::Comparison;
    using storage::bolt::DatabaseEngine;
    Result<bool> agree = facts.is_store_usable() ? compare_rows() : false;
    if (!agree.ok() && !storage::is_damage(agree.status())) return agree.status();
    // A store that has applied no leader's entry holds only what it was given. A later restore may have the same keys.
    if (facts.is_store_usable() && ours->head.term == base::Term(1) && database.head.index >= ours->head.index) {
      const Result<bool> is_same = has_same_other_rows();
      if (!is_same.ok() && !storage::is_damage(is_same.status())) return is_same.status();
      if (agree.ok() && is_same.ok() && !*is_same) agree = false;
    }
    if (agree.ok() && *agree && !facts.database_is_ahead) return RowFacts{.comparison = Comparison::kAgree};
    // This reads the whole file, so it also shows in which of the two the comparison has met damage.
    const auto rows = DatabaseEngine::open(disk, database.path);
    if (!rows.ok()) {
      if (!storage::is_damage(rows.status())) return rows.status();
      warn_of_damaged_database(config, rows.status());
      return RowFacts{.comparison = Comparison::kDatabaseDamaged};
    }
    if (agree.ok() && *agree) return RowFacts{.comparison = Comparison::kAgree};

    RowFacts found;
    const Result<RowFacts::Origin> origin = origin_of(**rows, database.head.index);
    const Result<bool> has_data = origin.ok() ? has_client_data(**rows) : origin.status();
    if (!has_data.ok()) return has_data.status();
    found.database_origin = *origin;
    found.database_has_client_data = *has_data;
    if (!facts.is_store_usable()) return found;
    const Status read = agree.ok() ? read_rows_of_store(&found) : agree.status();
    if (!read.ok() && !storage::is_damage(read)) return read;
    found.comparison = read.ok() ? Comparison::kDiffer : Comparison::kStoreDamaged;
    return found;
  }

  Result<bool> compare_rows() const {
    const auto opened = storage::bolt::DatabaseEngine::open_unchecked(disk, database.path);
    if (!opened.ok()) return opened.status();
    const storage::Engine &store = open_store.rows(), &file = **opened;
    const auto [older, newer] = std::minmax(ours->head.index, database.head.index);
    const auto entries = entries_between(older, newer);
    if (older != newer) return older == ours->head.index ? can_follow(store, entries, file) : can_follow(file, entries, store);
    // Two candidates without keys may still differ in their users.
    const Result<bool> store_has_data = has_client_data(store), file_has_data = has_client_data(file);
    if (!store_has_data.ok() || !file_has_data.ok()) return file_has_data.ok() ? store_has_data : file_has_data;
    return *store_has_data == *file_has_data ? can_follow(file, entries, store) : false;
  }

  Result<bool> has_same_other_rows() const {
    const auto file = storage::bolt::DatabaseEngine::open_unchecked(disk, database.path);
    if (!file.ok()) return file.status();
    bool is_same = true;
    const auto compare = [&is_same](const storage::RowPair& row) { return is_same = row.first == row.second; };
    const std::string mark = storage::row_key(storage::Bucket::kMeta, "scheduledCompactRev");
    std::string in_store, in_file;
    Result<bool> found = open_store.rows().get(mark, &in_store);
    if (found.ok()) found = (*file)->get(mark, &in_file);
    if (!found.ok()) return found;
    if (in_store != in_file) return false;
    using storage::Bucket;
    for (const Bucket bucket : {Bucket::kAlarm, Bucket::kAuth, Bucket::kAuthRoles, Bucket::kAuthUsers, Bucket::kLease}) {
      if (Status read = storage::for_each_row_pair(open_store.rows(), **file, bucket, compare); !read.ok()) return read;
      if (!is_same) return false;
    }
    return true;
  }

  Status read_rows_of_store(RowFacts* found) const {
    const Result<RowFacts::Origin> origin = origin_of(open_store.rows(), ours->head.index);
    const Result<bool> has_data = origin.ok() ? has_client_data(open_store.rows()) : origin.status();
    if (!has_data.ok()) return has_data.status();
    found->store_origin = *origin;
    // Term 1 is that of the founders' entries.
    found->store_is_unused = ours->head.term == base::Term(1) && (!*has_data || found->database_has_client_data);
    return {};
  }

  Result<RowFacts::Origin> origin_of(const storage::Engine& rows, Index applied) const {
    if (log.start.index > Index(0)) return RowFacts::Origin::kUnknown;
    const Result<bool> follows = can_follow(storage::MemoryEngine(), entries_between(Index(0), applied), rows);
    if (!follows.ok()) return follows.status();
    return *follows ? RowFacts::Origin::kLog : RowFacts::Origin::kElsewhere;
  }

  std::span<const storage::WalEntry> entries_between(Index after, Index last) const {
    return std::span(log.entries).subspan(after - log.start.index, last - after);
  }
};

// A remedy for a store that is ahead of a log which is not damaged; empty if there is none.
std::string advice_for_copy(io::Disk& disk, const cluster::Config& config, const FoundStore& store) {
  if (store.kind == FoundStore::Kind::kDatabase) {
    return "; if Go etcd was killed just after it received a snapshot, start it once more";
  }
  if (!disk.stat(MemberDatabase(disk, config.member_dir()).path()).ok()) return "";
  return "; if an earlier copy of the log and the snap directory was put back on purpose, move " + store.path + " away";
}

}  // namespace

Result<FoundStore> find_store(io::Disk& disk, const cluster::Config& config, const WaitForLock& wait) {
  OpenStore open_store(disk);
  Result<FoundStore> ours = open_store.find(config.member_dir(), wait);
  if (!ours.ok() && !storage::is_unreadable(ours.status())) return ours;
  bool has_store = !ours.ok() || ours->kind == FoundStore::Kind::kOurs;
  if (!has_store) {
    const Result<std::vector<std::string>> files = disk.list(ours->path);
    if (!files.ok() && files.status().code() != Code::kNotFound) return files.status();
    has_store = files.ok() && !files->empty();
  }
  Result<FoundStore> database = find_database(disk, config, wait, has_store);
  if (!database.ok()) return has_store ? cannot_choose(config, database.status()) : database.status();
  if (database->kind == FoundStore::Kind::kNone) return ours;
  if (!has_store) return database;
  if (!database->head.holds_data()) return ours;

  database->is_store_damaged = !ours.ok() || ours->kind == FoundStore::Kind::kNone;
  const bool is_ahead = ours.ok() && database->head.index > ours->head.index;
  Result<bool> uses_database = database->is_snapshot_file || is_ahead;
  const Status read = visit_log(config, disk, [&](const storage::WalContents& log) {
    uses_database = Candidates{disk, config, log, open_store, ours, *database, is_ahead}.prefers_database();
    return Status();
  });
  // Opening the log reports its damage.
  if (!read.ok() && read.code() != Code::kNotFound && !storage::is_damage(read)) return cannot_choose(config, read);
  if (!uses_database.ok()) return uses_database.status();
  if (*uses_database) return database;
  if (is_ahead && !database->is_store_damaged) {
    base::log::warn("ignoring data that does not fit the log; an earlier copy of the directory seems to have been put back",
                    {{"ignored", database->path}, {"used", ours->path}});
  }
  return ours;
}

cluster::Config config_of_directory(const std::string& data_dir, const std::string& wal_dir) {
  cluster::Config config = cluster::Config::defaults();
  config.data_dir = data_dir;
  config.wal_dir = wal_dir;
  return config;
}

bool is_database_current(io::Disk& disk, const std::string& member_dir) {
  io::OverlayDisk unchanged(disk);  // takes no lock, and works on a read-only file system
  const Result<FoundStore> ours = OpenStore(unchanged).find(member_dir, nullptr);
  const Result<StoreHead> database = MemberDatabase(disk, member_dir).head();
  return ours.ok() && database.ok() && database->index >= ours->head.index;
}

Status check_log_of_store(io::Disk& disk, const cluster::Config& config, const FoundStore& store,
                          const storage::WalSnapshot& snapshot, const storage::WalContents& log) {
  const bool tolerates_truncation = config.unsafe_no_fsync || config.force_new_cluster;
  // Also without a store: opening the log would cut it, and a repair would then take it for sound.
  if (log.is_shortened && !store.follows_go() && !tolerates_truncation) {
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
                    ": the log was damaged or replaced" + advice_for_copy(disk, config, store));
  }
  const Index reached = store.kind == FoundStore::Kind::kOurs ? index_behind_damage(disk, store.path) : Index(0);
  if (Status whole = check_log_reaches(reached, last, config.effective_wal_dir()); !whole.ok()) return whole;
  if (applied_index == Index(0)) return {};
  const auto term_of = [&](Index index) {
    return index <= snapshot.index ? snapshot.term : log.entries[index - snapshot.index - 1].term;
  };
  // Go etcd updates the index and the term separately, and may commit in between.
  const base::Term logged = term_of(applied_index);
  const bool is_database = store.kind == FoundStore::Kind::kDatabase;
  const bool has_term = store.head.term > base::Term(0) && !(is_database && may_have_foreign_term(store.head, snapshot));
  if (has_term && store.head.term != logged && store.head.term != term_of(applied_index - 1)) {
    return mismatch("the store " + store.path + " has entry " + text(applied_index) + " of term " +
                    std::to_string(store.head.term.value()) + ", the log in " + config.effective_wal_dir() +
                    " has it of term " + std::to_string(logged.value()) +
                    ": they belong to different members, or one of them was replaced");
  }
  const std::optional<LastRequest>& last_request = store.head.last_request;
  const Result<RequestInLog> request =
      last_request ? find_request(disk, config.effective_wal_dir(), log, *last_request, applied_index) : RequestInLog::kNoProof;
  if (!request.ok()) return request.status();
  if (*request == RequestInLog::kOther) {
    return mismatch("the store " + store.path + " has applied other requests than the log in " + config.effective_wal_dir() +
                    " has up to entry " + text(applied_index) + ": one of them was replaced");
  }
  return check_members(config, store, snapshot, log);
}

}  // namespace datadir
