#include "datadir/found_store.h"

#include <algorithm>
#include <optional>
#include <span>

#include "base/bytes.h"
#include "base/log.h"
#include "cluster/paths.h"
#include "datadir/data_dir.h"
#include "datadir/force_new_cluster.h"
#include "datadir/member_database.h"
#include "datadir/proof/log_match.h"
#include "datadir/proof/store_choice.h"
#include "datadir/received_database.h"
#include "datadir/repair/reached_index.h"
#include "datadir/snapshot_file.h"
#include "datadir/takeover/old_tools.h"
#include "io/overlay_disk.h"
#include "mvcc/revision.h"
#include "storage/bolt/database_engine.h"
#include "storage/bolt/seal.h"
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
    found.lock = std::move(*lock);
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

Result<FoundStore> find_database(io::Disk& disk, const cluster::Config& config, const WaitForLock& wait) {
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
  if (!head.ok()) return head.status();
  const Result<bool> is_sealed = storage::bolt::is_sealed(disk, database.path);
  if (!is_sealed.ok()) return is_sealed.status();
  database.is_sealed = *is_sealed;
  database.kind = FoundStore::Kind::kDatabase;
  database.head = std::move(*head);
  database.lock = std::move(*file);
  return database;
}

// Gathers the facts for choose_store(), if there is a store directory, a database and a readable log.
struct Candidates {
  io::Disk& disk;
  const cluster::Config& config;
  const storage::WalContents& log;
  const OpenStore& open_store;
  const Result<FoundStore>& ours;  // not ok: it cannot be opened
  const FoundStore& database;
  bool is_ahead, is_export;
  Status database_fit = check_log_of_store(disk, config, database, log.start, log);

  Result<bool> prefers_database() const {
    Result<StoreFacts> facts = read_facts();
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
        return false;
    }
  }

  Result<StoreFacts> read_facts() const {
    using Database = StoreFacts::Database;
    if (!database_fit.ok() && !is_misfit(database_fit)) return database_fit;
    StoreFacts facts;
    if (database_fit.ok()) facts.database = database.head.index < log.start.index ? Database::kBeforeSnapshot : Database::kFits;
    facts.is_snapshot_file = database.is_snapshot_file;
    // An export is older than the store after a kill, so a log that has lost its end may end just there.
    const bool may_be_cut = log.is_shortened || (is_export && log.cut_bytes > 0);
    facts.database_is_complete = database.head.index >= log.state.commit && !may_be_cut;
    const Result<bool> has_diverged = io::exists(disk, config.paths().diverged());
    if (!has_diverged.ok()) return has_diverged.status();
    facts.store_has_diverged = *has_diverged;
    // An export replaces such a store only in a repair, which waits for an I/O error to pass.
    if (!ours.ok() && !storage::is_damage(ours.status()) && !is_export) facts.store = StoreFacts::Store::kUnreadable;
    if (database.is_store_damaged) return facts;
    facts.database_is_ahead = is_ahead;
    const Result<StoreFacts::Store> store = read_state_of_store();
    if (!store.ok()) return store.status();
    facts.store = *store;
    if (is_export && database.is_sealed && *store == StoreFacts::Store::kAheadOfLog) {
      const Result<bool> is_archive = MemberDatabase(disk, config.member_dir()).is_final();
      if (!is_archive.ok()) return is_archive.status();
      facts.database_is_complete = facts.database_is_complete && *is_archive;
    }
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
      base::log::warn("the database is damaged", {{"path", database.path}, {"error", rows.status()}});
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
  if (store.is_sealed)
    return "; if an earlier copy of the log and the store was put back on purpose, move " + store.path + " away";
  if (store.kind == FoundStore::Kind::kDatabase) {
    return "; if Go etcd was killed just after it received a snapshot, start it once more";
  }
  if (!disk.stat(MemberDatabase(disk, config.member_dir()).path()).ok()) return "";
  return "; if an earlier copy of the log and the snap directory was put back on purpose, move " + store.path + " away";
}

class StoreFinder {
 public:
  StoreFinder(io::Disk& disk, const cluster::Config& config, StoreSearch& search)
      : disk_(disk), config_(config), search_(search) {}

  Result<FoundStore> find(const WaitForLock& wait) {
    ours_ = open_store_.find(config_.member_dir(), wait);
    if (!ours_.ok() && !storage::is_unreadable(ours_.status())) return ours_.status();
    const Result<bool> has_store = has_store_files();
    if (!has_store.ok()) return has_store.status();
    database_ = find_database(disk_, config_, wait);
    if (database_.ok() && database_->kind == FoundStore::Kind::kNone) return std::move(ours_);
    // Go etcd removes the probe at each start, and only an operator puts a snapshot file here.
    const Result<bool> has_probe = io::exists(disk_, config_.paths().probe());
    if (!has_probe.ok()) return cannot_choose(config_, has_probe.status());
    const bool is_snapshot_file =
        database_.ok() ? database_->is_snapshot_file : MemberDatabase(disk_, config_.member_dir()).is_snapshot_file();
    is_export_ = *has_probe && !is_snapshot_file;
    if (is_export_) search_.database = DatabaseRole::kExport;

    if (!database_.ok()) {
      const Status& error = database_.status();
      if (!*has_store) return std::move(is_export_ && storage::is_damage(error) ? ours_ : database_);
      const bool may_be_ignored = is_export_ ? storage::is_unreadable(error) : storage::is_damage(error);
      if (is_snapshot_file || !may_be_ignored) return cannot_choose(config_, error);
    } else if (!*has_store || !database_->head.holds_data()) {
      return std::move(*has_store ? ours_ : database_);
    }
    return choose();
  }

 private:
  bool is_store_open() const { return ours_.ok() && ours_->kind == FoundStore::Kind::kOurs; }

  Result<bool> has_store_files() const {
    if (!ours_.ok() || is_store_open()) return true;
    const Result<std::vector<std::string>> files = disk_.list(ours_->path);
    if (!files.ok() && files.status().code() != Code::kNotFound) return files.status();
    return files.ok() && !files->empty();
  }

  Result<FoundStore> choose() {
    const bool is_ahead = is_store_open() && database_.ok() && database_->head.index > ours_->head.index;
    if (database_.ok()) database_->is_store_damaged = !is_store_open();
    Result<storage::Wal::Read> read = storage::Wal::read_newest(disk_, config_.effective_wal_dir(), wal_options(config_));
    if (!read.ok()) {
      // Opening the log reports its damage. An export has nothing that the store lacks.
      const bool needs_log = !is_export_ || is_ahead;
      if (needs_log && read.status().code() != Code::kNotFound && !storage::is_damage(read.status()))
        return cannot_choose(config_, read.status());
      const bool is_later = is_ahead || (database_.ok() && !is_export_ && ours_.ok() && !is_store_open());
      return std::move(is_later || (database_.ok() && database_->is_snapshot_file) ? database_ : ours_);
    }
    const storage::WalContents& log = search_.log.emplace(std::move(*read)).contents;
    if (!database_.ok()) return beside_unreadable_database(log);

    const Candidates candidates{disk_, config_, log, open_store_, ours_, *database_, is_ahead, is_export_};
    if (is_ahead && shows_short_log(log)) return std::move(database_);
    // An export replaces a store that cannot be opened only in a repair.
    const Result<bool> uses_database =
        is_export_ && database_->is_sealed && !is_store_open() ? false : candidates.prefers_database();
    if (!uses_database.ok() || *uses_database) return uses_database.ok() ? std::move(database_) : uses_database.status();
    if (!ours_.ok() && candidates.database_fit.ok()) {
      return Status(ours_.status().code(),
                    std::string(ours_.status().text()) + "; to start on " + database_->path + " and the log instead, move " +
                        config_.paths().store() + " away",
                    ours_.status().cause());
    }
    // An export is ahead of a store whose recent writes were taken back, and has no results of Go etcd.
    if (is_ahead && !is_export_ && candidates.database_fit.ok())
      return lost_results("is damaged, or the log does not explain its data");
    if (may_have_entries_of_go(log)) {
      const Result<bool> is_unchanged = is_earlier_state(disk_, database_->path, open_store_.rows());
      if (!is_unchanged.ok() && !storage::is_damage(is_unchanged.status()))
        return cannot_choose(config_, is_unchanged.status());
      if (is_unchanged.ok() && !*is_unchanged) return lost_results("is not the database that it has used");
    }
    if (is_ahead) {
      base::log::warn("ignoring data that does not fit the log; an earlier copy of the directory seems to have been put back",
                      {{"ignored", database_->path}, {"used", ours_->path}});
    }
    return std::move(ours_);
  }

  // The log has lost its end, or a copy has caught it earlier than the export: repair/log_repair.h decides what follows. Beside
  // the whole log of a member that has stopped, a later export is left from before a copy was put back.
  bool shows_short_log(const storage::WalContents& log) const {
    if (!is_export_ || !database_->is_sealed || database_->head.index <= log.start.index + log.entries.size()) return false;
    const Result<bool> has_stopped = MemberDatabase(disk_, config_.member_dir()).is_final();
    return has_stopped.ok() && (!*has_stopped || log.cut_bytes > 0) && !is_foreign_export(disk_, config_);
  }

  Result<FoundStore> beside_unreadable_database(const storage::WalContents& log) {
    const Status& error = database_.status();
    if (may_have_entries_of_go(log)) return lost_results("cannot be read (" + std::string(error.text()) + ")");
    // An operator may have put it back together with this log.
    if (!storage::is_damage(error) && is_store_open() && !check_log_of_store(disk_, config_, *ours_, log.start, log).ok()) {
      return cannot_choose(config_, error);
    }
    base::log::warn("cannot read the database file; using the store", {{"store", config_.paths().store()}, {"error", error}});
    return std::move(ours_);
  }

  bool may_have_entries_of_go(const storage::WalContents& log) const {
    return !is_export_ && is_store_open() && log.start.index + log.entries.size() > ours_->head.index;
  }

  Status lost_results(const std::string& state) {
    search_.database = DatabaseRole::kLostResults;
    return {Code::kDataLoss,
            "Go etcd seems to have run here after this program, because " + config_.paths().probe() + " is missing, and " +
                config_.paths().database() + " " + state +
                "; put its database back, or replace this member. If that file is moved away, the store applies "
                "the entries after " +
                text(ours_->head.index) + " itself, and their results may differ from Go's"};
  }

  io::Disk& disk_;
  const cluster::Config& config_;
  StoreSearch& search_;
  OpenStore open_store_{disk_};
  Result<FoundStore> ours_ = FoundStore(), database_ = FoundStore();
  bool is_export_ = false;
};

}  // namespace

Result<FoundStore> find_store(io::Disk& disk, const cluster::Config& config, const WaitForLock& wait, StoreSearch* search) {
  StoreSearch own;
  StoreSearch& learned = search != nullptr ? *search : own;
  learned = {};
  return StoreFinder(disk, config, learned).find(wait);
}

cluster::Config config_of_directory(const std::string& data_dir, const std::string& wal_dir) {
  cluster::Config config = cluster::Config::defaults();
  config.data_dir = data_dir;
  config.wal_dir = wal_dir;
  return config;
}

Status check_log_of_store(io::Disk& disk, const cluster::Config& config, const FoundStore& store,
                          const storage::WalSnapshot& snapshot, const storage::WalContents& log) {
  const bool tolerates_truncation = config.unsafe_no_fsync || config.force_new_cluster;
  // Also without a store: opening the log would cut it, and a repair would then take it for sound.
  if (log.is_shortened && !store.may_have_short_log() && !tolerates_truncation) {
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
                      ": it was deleted, its disk is not mounted, or --data-dir has changed; to fetch it from other members, "
                      "name them in --initial-cluster");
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
