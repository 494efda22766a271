#include "recovery/store_repair.h"

#include <algorithm>

#include "base/bytes.h"
#include "base/log.h"
#include "base/verify.h"
#include "cluster/v2_store_json.h"
#include "datadir/data_dir.h"
#include "datadir/member_database.h"
#include "datadir/received_database.h"
#include "datadir/repair/log_replay.h"
#include "datadir/repair/past_repairs.h"
#include "datadir/repair/set_aside.h"
#include "datadir/repair/store_finding.h"
#include "datadir/repair/store_from_log.h"
#include "datadir/store_head.h"
#include "datadir/store_replacement.h"
#include "datadir/takeover/stale_members.h"
#include "datadir/verdict.h"
#include "io/overlay_disk.h"
#include "io/tree.h"
#include "recovery/store_catch_up.h"
#include "storage/bolt/database_engine.h"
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

class StoreReplacement {
 public:
  StoreReplacement(const cluster::Config& config, io::Disk& disk, const base::Clock& clock, const RepairPlan& plan)
      : config_(config), disk_(disk), clock_(clock), plan_(plan) {}

  RepairResult from_peer(const cluster::Member& peer, const std::string& name, Index applied_min, const FetchSnapshot& fetch) {
    const auto make_room = [this] { return make_room_for_repair(config_, disk_, plan_); };
    RepairResult done = fetch({plan_, peer, applied_min, fetched_, make_room});
    if (done.ok()) done = install(done.peer_term, "member " + name);
    // The disk may be full.
    (void)disk_.unlink(fetched_);
    (void)io::remove_tree(disk_, importing_);
    return done;
  }

  Status in_place() {
    const Result<datadir::RepairedStore> store = datadir::repair_store_in_place(config_, disk_);
    if (!store.ok()) return store.status();
    stage_ = Stage::kLocked;  // The store stays in place. After a kill it is behind the log, and the repair is repeated.
    Status done = store->missing ? catch_up(store_, *store->missing) : Status();
    if (done.ok()) done = record(datadir::kOwnLogSource);
    if (done.ok()) finish(datadir::kOwnLogSource, store->applied);
    return done;
  }

  Status from_export() {
    VERIFY(plan_.trusts_own_files());
    const datadir::MemberDatabase file(disk_, config_.member_dir());
    if (contradicts_store(file.path())) return unusable_snapshot(file.path() + " is not an export of this store");
    const Result<datadir::StoreHead> head = file.head();
    Status done = head.ok() ? datadir::import_next_store(config_, disk_, file.path()).status() : head.status();
    // The old store may have been a copy, or in dispute.
    if (done.ok()) done = reach(Stage::kHasReplacement, datadir::mark_store_as_copy(disk_, importing_));
    if (done.ok()) done = lock_old_store();
    if (done.ok()) done = record(datadir::kExportSource);
    if (done.ok()) done = put_in_place(datadir::NewStore::kImported);
    if (done.ok()) finish(datadir::kExportSource, head->index);
    return done;
  }

  // Applies the log from its first entry. Only beside a running Go member that cannot give a snapshot: a replay need not
  // repeat the results of the first time, and only a comparison with a peer shows that.
  Status from_own_log() {
    VERIFY(plan_.trusts_own_files());
    const Result<storage::Wal::Read> log = storage::Wal::read_newest(disk_, wal_dir_, datadir::wal_options(config_));
    if (!log.ok()) return log.status();
    // The start applies what follows the newest snapshot. Without one, that is all, and it needs no store.
    const bool needs_store = log->contents.start.index > Index(0);
    Status done = reach(Stage::kHasReplacement, needs_store ? build_next_store(log->contents.start) : Status());
    if (done.ok()) done = lock_old_store();
    if (done.ok()) done = record(datadir::kOwnLogSource);
    if (done.ok()) done = put_in_place(needs_store ? datadir::NewStore::kImported : datadir::NewStore::kNone);
    if (done.ok()) finish(datadir::kOwnLogSource, Index(0));
    (void)io::remove_tree(disk_, importing_);  // The disk may be full.
    return done;
  }

 private:
  enum class Stage { kBegun, kHasReplacement, kLocked, kRecorded };

  Status catch_up(const std::string& store_dir, const datadir::OlderEntries& entries) {
    return catch_up_store(config_, disk_, clock_, plan_.cluster_id, store_dir, entries);
  }

  Status build_next_store(const storage::WalSnapshot& snapshot) {
    const Result<datadir::OlderEntries> entries = datadir::OlderEntries::find(disk_, wal_dir_, Index(0), snapshot);
    const Status ready = entries.ok() ? io::remove_tree(disk_, importing_) : entries.status();
    return ready.ok() ? catch_up(importing_, *entries) : ready;
  }

  // As far as the store can still be read.
  bool contradicts_store(const std::string& database) const {
    io::OverlayDisk unchanged(disk_);
    const auto store = storage::LevelDbEngine::open(unchanged, store_);
    const Result<datadir::StoreHead> head = store.ok() ? datadir::read_store_head(**store) : store.status();
    if (!head.ok() || !head->holds_data()) return false;
    const Result<bool> is_own = datadir::is_earlier_state(disk_, database, **store);
    return is_own.ok() && !*is_own;
  }

  // Moves on to `next` if its step has succeeded.
  Status reach(Stage next, Status step) {
    if (step.ok()) stage_ = next;
    return step;
  }

  RepairResult install(Term peer_term, const std::string& source) {
    bool is_removed = false;
    const Result<storage::SnapFile> fetched = describe_database(&is_removed);
    if (!fetched.ok()) return {is_removed ? Outcome::kRemoved : Outcome::kFailed, fetched.status()};
    const storage::WalOptions options = datadir::wal_options(config_);
    Result<storage::Wal::Read> read = storage::Wal::read_newest(disk_, wal_dir_, options);
    if (!read.ok()) return read.status();
    std::optional<datadir::OlderEntries> missing;
    storage::WalContents older_log;  // as it was at the database's last entry
    if (fetched->index < read->contents.start.index) {
      Result<datadir::OlderEntries> older = datadir::OlderEntries::find(disk_, wal_dir_, fetched->index, read->contents.start);
      if (!older.ok()) return older.status();
      older_log.start = older->start();
      missing = std::move(*older);
    }
    if (Status same = check_same_lineage(missing ? older_log : read->contents, *fetched); !same.ok()) return same;
    const Result<storage::Wal::Opened> log = storage::Wal::open(disk_, wal_dir_, std::move(*read), options);
    if (!log.ok()) return log.status();
    Status done = datadir::import_next_store(config_, disk_, fetched_).status();
    if (done.ok() && missing) done = catch_up(importing_, *missing);
    if (done.ok()) done = reach(Stage::kHasReplacement, datadir::mark_store_as_copy(disk_, importing_));
    if (done.ok()) done = lock_old_store();
    if (done.ok()) done = advance_log(*log->first, log->second, *fetched, peer_term);
    if (done.ok()) done = record(source);
    if (done.ok()) done = put_in_place(datadir::NewStore::kImported);
    if (done.ok()) finish(source, fetched->index);
    return done;
  }

  // The fetched database as a Raft snapshot.
  Result<storage::SnapFile> describe_database(bool* is_removed) {
    if (Status usable = datadir::check_received_database(disk_, fetched_); !usable.ok()) return usable;
    const auto database = storage::bolt::DatabaseEngine::open_unchecked(disk_, fetched_);
    if (!database.ok()) return database.status();
    const Result<datadir::StoreHead> head = datadir::read_store_head(**database);
    if (!head.ok()) return head.status();
    if (head->index == Index(0) || head->term == Term(0)) return unusable_snapshot("its snapshot names no applied entry");
    storage::Backend rows(**database);
    std::set<base::NodeId> known{plan_.self};
    for (const cluster::Member& peer : plan_.peers) known.insert(peer.id);
    if (Status dropped = datadir::drop_foreign_members(rows, known); !dropped.ok()) return dropped;
    cluster::Membership membership(rows, plan_.self, plan_.cluster_id, 0);
    if (Status read = membership.recover(); !read.ok()) return read;
    *is_removed = membership.is_removed(plan_.self);
    if (*is_removed) return unusable_snapshot("this member was removed from the cluster");
    if (membership.find(plan_.self) == nullptr) return unusable_snapshot("its snapshot does not list this member");
    return storage::SnapFile{head->index, head->term, membership.conf_state(), cluster::v2_store_json(membership)};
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

  Status put_in_place(datadir::NewStore next) {
    VERIFY(stage_ == Stage::kRecorded);
    // The database may hold wrong data too, and a start that finds no store would import it.
    if (!plan_.trusts_own_files() || next == datadir::NewStore::kNone) {
      if (Status moved = datadir::MemberDatabase(disk_, config_.member_dir()).set_aside(); !moved.ok()) return moved;
    }
    const Result<std::string> aside = datadir::replace_store(config_, disk_, datadir::OldStore::kDamaged, next);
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
  const std::string fetched_ = config_.paths().fetched_database();
  Stage stage_ = Stage::kBegun;
  std::unique_ptr<io::File> store_lock_;  // null: there is no old store
};

// The first attempt asks for a database that needs no replay.
Index oldest_usable_index(const cluster::Config& config, io::Disk& disk, const RepairPlan& plan, size_t attempt) {
  if (attempt == 0) return plan.log_start;
  const Result<std::vector<storage::WalSnapshot>> snapshots = storage::Wal::valid_snapshots(disk, config.effective_wal_dir());
  return snapshots.ok() && !snapshots->empty() ? snapshots->front().index : plan.log_start;
}

}  // namespace

bool make_room_for_repair(const cluster::Config& config, io::Disk& disk, const RepairPlan& plan) {
  return plan.database != datadir::DatabaseRole::kWholeExport && datadir::release_export(config, disk);
}

RepairResult repair_store(const cluster::Config& config, io::Disk& disk, const base::Clock& clock, const RepairPlan& plan,
                          const FetchSnapshot& fetch, size_t attempt) {
  const Index applied_min = oldest_usable_index(config, disk, plan, attempt);
  std::string reasons;
  bool has_running_peer = false, has_unconfirmed_peer = false, has_other_cluster = false;
  for (const cluster::Member& peer : plan.peers) {
    const std::string name = peer.name.empty() ? base::hex(peer.id.value()) : peer.name;
    RepairResult done = StoreReplacement(config, disk, clock, plan).from_peer(peer, name, applied_min, fetch);
    if (done.ok() || done.outcome == Outcome::kRemoved) return done;
    has_running_peer = has_running_peer || done.outcome == Outcome::kNoSnapshot;
    // The first attempt may only have met a compaction.
    has_unconfirmed_peer = has_unconfirmed_peer || (done.outcome == Outcome::kUnconfirmed && attempt > 0);
    has_other_cluster = has_other_cluster || done.outcome == Outcome::kOtherCluster;
    reasons += (reasons.empty() ? "" : "; ") + name + ": " + std::string(done.error.text());
  }
  // Go members may have applied an entry differently than we do, and a replay would repeat that divergence.
  const bool will_be_compared = has_running_peer || has_unconfirmed_peer;
  if ((will_be_compared || plan.may_use_own_log) && plan.trusts_own_files()) {
    Status done = StoreReplacement(config, disk, clock, plan).in_place();
    if (!done.ok() && plan.database == datadir::DatabaseRole::kWholeExport)
      done = StoreReplacement(config, disk, clock, plan).from_export();
    if (!done.ok() && will_be_compared) done = StoreReplacement(config, disk, clock, plan).from_own_log();
    if (done.ok()) return done;
    reasons += (reasons.empty() ? "" : "; ") + std::string(datadir::kOwnLogSource) + ": " + datadir::cause_of(done);
  }
  const Outcome outcome = has_running_peer    ? Outcome::kNoSnapshot
                          : has_other_cluster ? Outcome::kOtherCluster
                                              : Outcome::kFailed;
  return {outcome, Status(Code::kUnavailable, reasons)};
}

}  // namespace recovery
