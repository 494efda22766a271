#include "recovery/store_repair.h"

#include <algorithm>
#include <span>

#include "base/bytes.h"
#include "base/log.h"
#include "base/verify.h"
#include "cluster/v2_store_json.h"
#include "datadir/data_dir.h"
#include "datadir/member_database.h"
#include "datadir/proof/log_match.h"
#include "datadir/received_database.h"
#include "datadir/repair/log_replay.h"
#include "datadir/repair/past_repairs.h"
#include "datadir/repair/recent_writes.h"
#include "datadir/repair/set_aside.h"
#include "datadir/repair/store_finding.h"
#include "datadir/store_head.h"
#include "datadir/store_replacement.h"
#include "datadir/takeover/stale_members.h"
#include "datadir/verdict.h"
#include "io/tree.h"
#include "recovery/store_catch_up.h"
#include "storage/bolt/database_engine.h"
#include "storage/bolt/seal.h"
#include "storage/memory_engine.h"
#include "storage/snap/snap.h"

namespace recovery {
namespace {

using base::Code;
using base::Index;
using base::Result;
using base::Status;
using base::Term;
using Outcome = RepairResult::Outcome;

Status unusable_snapshot(std::string why) { return Status(Code::kFailedPrecondition, std::move(why)); }

// nullopt: the log does not hold that entry.
std::optional<Term> term_in_log(const storage::WalContents& log, Index index) {
  if (index < log.start.index || index - log.start.index > log.entries.size()) return std::nullopt;
  return index == log.start.index ? log.start.term : log.entries[index - log.start.index - 1].term;
}

// A cluster that was restored from a backup may have the same ids as before, but its entries differ from the committed ones.
Status check_same_lineage(const storage::WalContents& log, const storage::SnapFile& fetched) {
  const Index committed = std::max(log.state.commit, log.start.index);
  const bool continues = fetched.index <= committed ? term_in_log(log, fetched.index) == fetched.term
                                                    : term_in_log(log, committed) <= fetched.term;
  if (continues) return {};
  return unusable_snapshot("its entry " + std::to_string(fetched.index.value()) + " of term " +
                           std::to_string(fetched.term.value()) +
                           " contradicts this member's log; one of the two was restored from a backup");
}

// A database that the log continues, or that continues the log.
class FittingDatabase {
 public:
  FittingDatabase(const cluster::Config& config, io::Disk& disk, const RepairPlan& plan, std::string database_path)
      : path(std::move(database_path)), config_(config), disk_(disk), plan_(plan) {}

  RepairResult examine() {
    if (RepairResult described = describe(); !described.ok()) return described;
    const std::string wal_dir = config_.effective_wal_dir();
    Result<storage::Wal::Read> read = storage::Wal::read_newest(disk_, wal_dir, datadir::wal_options(config_));
    if (!read.ok()) return read.status();
    log = std::move(*read);
    if (snapshot.index >= log.contents.start.index) return check_same_lineage(log.contents, snapshot);
    Result<datadir::OlderEntries> older = datadir::OlderEntries::find(disk_, wal_dir, snapshot.index, log.contents.start);
    if (!older.ok()) return older.status();
    storage::WalContents older_log;  // as it was at the database's last entry
    older_log.start = missing.emplace(std::move(*older)).start();
    return check_same_lineage(older_log, snapshot);
  }

  // A peer vouches for its snapshot. For member/snap/db, its seal, the store and the log must do that.
  RepairResult examine_as_own() {
    VERIFY(plan_.trusts_own_files);
    const Result<bool> is_sealed = storage::bolt::is_sealed(disk_, path);
    if (!is_sealed.ok() || !*is_sealed) return is_sealed.ok() ? unusable_snapshot("it has no checksum") : is_sealed.status();
    if (Status sound = storage::bolt::check_seal(disk_, path); !sound.ok()) return sound;
    if (RepairResult fits = examine(); !fits.ok()) return fits;
    if (snapshot.index > plan_.last_index) return unusable_snapshot("it is ahead of the log");
    const Result<bool> is_explained = is_explained_by_log();
    if (!is_explained.ok()) return is_explained.status();
    return *is_explained && !datadir::is_foreign_export(disk_, config_) ? Status()
                                                                        : unusable_snapshot("it is of another history");
  }

  const std::string path;
  storage::SnapFile snapshot;  // the database as a Raft snapshot
  storage::Wal::Read log;
  std::optional<datadir::OlderEntries> missing;  // between the two

 private:
  RepairResult describe() {
    if (Status usable = datadir::check_received_database(disk_, path); !usable.ok()) return usable;
    const auto database = storage::bolt::DatabaseEngine::open_unchecked(disk_, path);
    if (!database.ok()) return database.status();
    const Result<datadir::StoreHead> head = datadir::read_store_head(**database);
    if (!head.ok()) return head.status();
    // A member's first file is from before its first entry.
    if (head->index == Index(0) && plan_.source != RepairSource::kPeers) return Status();
    if (head->index == Index(0) || head->term == Term(0)) return unusable_snapshot("its snapshot names no applied entry");
    storage::Backend rows(**database);
    std::set<base::NodeId> known{plan_.self};
    for (const cluster::Member& peer : plan_.peers) known.insert(peer.id);
    if (Status dropped = datadir::drop_foreign_members(rows, known); !dropped.ok()) return dropped;
    cluster::Membership membership(rows, plan_.self, plan_.cluster_id, 0);
    if (Status read = membership.recover(); !read.ok()) return read;
    if (membership.is_removed(plan_.self))
      return {Outcome::kRemoved, unusable_snapshot("this member was removed from the cluster")};
    if (membership.find(plan_.self) == nullptr) return unusable_snapshot("its snapshot does not list this member");
    snapshot = {head->index, head->term, membership.conf_state(), cluster::v2_store_json(membership)};
    return Status();
  }

  // Only a log that begins at the first entry can deny that.
  Result<bool> is_explained_by_log() const {
    if (log.contents.start.index > Index(0)) return true;
    const auto file = storage::bolt::DatabaseEngine::open_unchecked(disk_, path);
    const auto entries = std::span(log.contents.entries).first(std::min(snapshot.index.value(), log.contents.entries.size()));
    return file.ok() ? datadir::can_follow(storage::MemoryEngine(), entries, **file) : file.status();
  }

  const cluster::Config& config_;
  io::Disk& disk_;
  const RepairPlan& plan_;
};

class StoreReplacement {
 public:
  StoreReplacement(const cluster::Config& config, io::Disk& disk, const base::Clock& clock, const RepairPlan& plan)
      : config_(config), disk_(disk), clock_(clock), plan_(plan) {}

  RepairResult from_database_file() {
    FittingDatabase database(config_, disk_, plan_, config_.paths().database());
    const RepairResult fits = database.examine_as_own();
    return fits.ok() ? install(database, Term(0), datadir::kExportSource) : fits;
  }

  Status from_recent_writes() {
    VERIFY(plan_.trusts_own_files);
    const Result<datadir::EarlierStore> store = datadir::take_back_recent_writes(config_, disk_);
    if (!store.ok()) return store.status();
    stage_ = Stage::kLocked;  // The store stays in place. After a kill it is behind the log, and is repaired as such.
    Status done = store->missing ? catch_up(store_, *store->missing) : Status();
    if (done.ok()) done = record(datadir::kOwnLogSource);
    if (done.ok()) finish(datadir::kOwnLogSource, store->applied);
    return done;
  }

  RepairResult from_peer(const cluster::Member& peer, const std::string& name, Index applied_min, const FetchSnapshot& fetch) {
    const auto make_room = [this] { return make_room_for_repair(config_, disk_, plan_); };
    FittingDatabase database(config_, disk_, plan_, config_.paths().fetched_database());
    const RepairResult fetched = fetch({plan_, peer, applied_min, database.path, make_room});
    RepairResult done = fetched.ok() ? database.examine() : fetched;
    if (done.ok()) done = install(database, fetched.peer_term, "member " + name);
    (void)disk_.unlink(database.path);  // The disk may be full.
    return done;
  }

 private:
  enum class Stage { kBegun, kHasReplacement, kLocked, kRecorded };

  Status catch_up(const std::string& store_dir, const datadir::OlderEntries& entries) {
    return catch_up_store(config_, disk_, clock_, plan_.cluster_id, store_dir, entries);
  }

  // Moves on to `next` if its step has succeeded.
  Status reach(Stage next, Status step) {
    if (step.ok()) stage_ = next;
    return step;
  }

  RepairResult install(FittingDatabase& database, Term peer_term, const std::string& source) {
    const auto log = storage::Wal::open(disk_, wal_dir_, std::move(database.log), datadir::wal_options(config_));
    Status done = log.ok() ? datadir::import_next_store(config_, disk_, database.path).status() : log.status();
    if (done.ok() && database.missing) done = catch_up(importing_, *database.missing);
    // Also from the member's own file: the old store may have been a copy, or in dispute.
    if (done.ok()) done = reach(Stage::kHasReplacement, datadir::mark_store_as_copy(disk_, importing_));
    if (done.ok()) done = lock_old_store();
    if (done.ok()) done = advance_log(*log->first, log->second, database.snapshot, peer_term);
    if (done.ok()) done = record(source);
    if (done.ok()) done = put_in_place();
    if (done.ok()) finish(source, database.snapshot.index);
    (void)io::remove_tree(disk_, importing_);  // The disk may be full.
    return {done.ok() ? Outcome::kDone : Outcome::kLocalFault, done};
  }

  // Fails while a tool has the store open. Also creates the snap directory, whose absence would request a rebuild.
  Status lock_old_store() {
    VERIFY(stage_ == Stage::kHasReplacement);
    if (disk_.stat(store_).ok()) {
      Result<std::unique_ptr<io::File>> lock =
          datadir::open_locked(disk_, config_.paths().store_lock(), io::OpenMode::kCreate, nullptr);
      if (!lock.ok()) return lock.status();
      store_lock_ = std::move(*lock);
    }
    return reach(Stage::kLocked, io::make_dirs(disk_, config_.snap_dir()));
  }

  // Does what Raft does with a snapshot message from a member in `peer_term`. The snapshot is committed, so if our log has
  // another entry or none at its index, no later entry of ours can ever commit (Raft 5.3), and dropping them loses nothing.
  // The term rises with the commit index, or a deposed leader would take our commit index for an acknowledgement.
  Status advance_log(storage::Wal& wal, const storage::WalContents& log, const storage::SnapFile& fetched, Term peer_term) {
    if (fetched.index <= std::max(log.state.commit, log.start.index)) return {};
    VERIFY(stage_ == Stage::kLocked && check_same_lineage(log, fetched).ok());
    storage::HardState state = log.state;
    state.commit = fetched.index;
    if (const Term term = std::max(peer_term, fetched.term); term > state.term) {
      state.term = term;
      state.vote = base::kNoNode;
    }
    VERIFY(state.term > log.state.term || state.vote == log.state.vote);
    const bool has_entry = term_in_log(log, fetched.index) == fetched.term;
    if (!has_entry) {
      if (Status saved = storage::SnapDir(disk_, config_.snap_dir()).save(fetched); !saved.ok()) return saved;
    }
    const storage::WalSnapshot record{fetched.index, fetched.term, fetched.conf_state};
    storage::WalBatch batch;
    wal.encode({}, state, &batch, has_entry ? nullptr : &record);
    const Status written = wal.write(batch);
    if (!written.ok()) base::fatal("raft log: the state of the disk is unknown after a failed write: " + written.to_string());
    return {};
  }

  // Comes before the renames, so that the back-off knows of every repair. A kill in between counts one twice.
  Status record(const std::string& source) {
    VERIFY(stage_ == Stage::kLocked);
    datadir::PastRepairs past = datadir::load_past_repairs(disk_, config_.member_dir());
    const auto took = std::chrono::duration_cast<std::chrono::milliseconds>(clock_.now() - started_at_);
    past.add({clock_.unix_ns() / 1'000'000, took.count(), plan_.cause, source});
    return reach(Stage::kRecorded, datadir::save_past_repairs(disk_, config_.member_dir(), past));
  }

  Status put_in_place() {
    VERIFY(stage_ == Stage::kRecorded);
    // The database may hold wrong data too, and a start that finds no store would import it.
    if (!plan_.trusts_own_files) {
      if (Status moved = datadir::MemberDatabase(disk_, config_.member_dir()).set_aside(); !moved.ok()) return moved;
    }
    const Result<std::string> aside =
        datadir::replace_store(config_, disk_, datadir::OldStore::kDamaged, datadir::NewStore::kImported);
    if (aside.ok() && !aside->empty()) base::log::info("set the damaged store aside", {{"path", *aside}, base::log::shown()});
    return aside.status();
  }

  void finish(const std::string& source, Index applied) {
    base::log::warn("repaired the store", {{"local-member-id", base::hex(plan_.self.value())},
                                           {"cause", plan_.cause},
                                           {"source", source},
                                           {"applied-index", applied.value()},
                                           base::log::Field::duration("took", (clock_.now() - started_at_).count()),
                                           base::log::shown()});
    datadir::prune_set_aside(disk_, store_);
  }

  const cluster::Config& config_;
  io::Disk& disk_;
  const base::Clock& clock_;
  const RepairPlan& plan_;
  const base::Instant started_at_ = clock_.now();
  const std::string wal_dir_ = config_.effective_wal_dir();
  const std::string store_ = config_.paths().store();
  const std::string importing_ = config_.paths().next_store();
  Stage stage_ = Stage::kBegun;
  std::unique_ptr<io::File> store_lock_;  // null: there is no old store
};

// The first attempt asks for a database that needs no replay.
Index oldest_usable_index(const cluster::Config& config, io::Disk& disk, const RepairPlan& plan, size_t attempt) {
  if (attempt == 0) return plan.log_start;
  const Result<std::vector<storage::WalSnapshot>> snapshots = storage::Wal::valid_snapshots(disk, config.effective_wal_dir());
  return snapshots.ok() && !snapshots->empty() ? snapshots->front().index : plan.log_start;
}

RepairResult repair_from_peers(const cluster::Config& config, io::Disk& disk, const base::Clock& clock, const RepairPlan& plan,
                               const FetchSnapshot& fetch, size_t attempt) {
  // The log may be on a volume of its own, and all that is left.
  if (Status made = io::make_dirs(disk, config.member_dir()); !made.ok()) return {Outcome::kLocalFault, made};
  const Index applied_min = oldest_usable_index(config, disk, plan, attempt);
  std::string reasons;
  std::vector<cluster::Member> listed;
  bool has_running_peer = false, has_other_cluster = false;
  for (const cluster::Member& peer : plan.peers) {
    const std::string name = peer.name.empty() ? base::hex(peer.id.value()) : peer.name;
    RepairResult done = StoreReplacement(config, disk, clock, plan).from_peer(peer, name, applied_min, fetch);
    if (done.ok() || done.outcome == Outcome::kRemoved || done.outcome == Outcome::kLocalFault) return done;
    has_running_peer = has_running_peer || done.outcome == Outcome::kNoSnapshot;
    if (!done.listed.empty()) listed = std::move(done.listed);
    has_other_cluster = has_other_cluster || done.outcome == Outcome::kOtherCluster;
    reasons += (reasons.empty() ? "" : "; ") + name + ": " + std::string(done.error.text());
  }
  const Outcome outcome = has_running_peer    ? Outcome::kNoSnapshot
                          : has_other_cluster ? Outcome::kOtherCluster
                                              : Outcome::kFailed;
  RepairResult failed(outcome, Status(Code::kUnavailable, reasons));
  failed.listed = std::move(listed);
  return failed;
}

}  // namespace

Status check_database_file(const cluster::Config& config, io::Disk& disk, const RepairPlan& plan) {
  return FittingDatabase(config, disk, plan, config.paths().database()).examine_as_own().error;
}

bool make_room_for_repair(const cluster::Config& config, io::Disk& disk, const RepairPlan& plan) {
  return !(plan.trusts_own_files && check_database_file(config, disk, plan).ok()) && datadir::release_export(config, disk);
}

RepairResult repair_store(const cluster::Config& config, io::Disk& disk, const base::Clock& clock, const RepairPlan& plan,
                          const FetchSnapshot& fetch, size_t attempt) {
  switch (plan.source) {
    case RepairSource::kDatabaseFile:
      return StoreReplacement(config, disk, clock, plan).from_database_file();
    case RepairSource::kRecentWrites:
      return StoreReplacement(config, disk, clock, plan).from_recent_writes();
    case RepairSource::kPeers:
      break;
  }
  return repair_from_peers(config, disk, clock, plan, fetch, attempt);
}

}  // namespace recovery
