#include "lifecycle/start/plan.h"

#include <string>

#include "datadir/repair/log_repair.h"
#include "datadir/repair/store_finding.h"
#include "storage/damage.h"
#include "storage/recovery_advice.h"

namespace lifecycle {
namespace {

using base::Code;
using base::Status;
using datadir::DatabaseRole;
using datadir::Survey;
using LogState = Survey::Log::State;
using SnapFolder = Survey::SnapFolder;
using recovery::RepairSource;
using StoreKind = datadir::FoundStore::Kind;

constexpr base::Duration kReadRetryPause = std::chrono::milliseconds(250);
constexpr size_t kRepairTriesMin = 2;  // the first accepts no peer that lags
// A snapshot from a Go leader may need a transfer of the leadership first.
constexpr base::Duration kLeaderSnapshotPatience = std::chrono::seconds(15);

Action refuse(Status error) { return action::Refuse{{std::move(error)}}; }

class Planner {
 public:
  Planner(const Survey& survey, const cluster::Config& config, const Attempts& attempts)
      : survey_(survey), config_(config), attempts_(attempts) {}

  Action next() const {
    if (const auto* const closed = std::get_if<Attempts::Closed>(&attempts_.state)) {
      return std::visit([this](const auto& why) { return this->after(why); }, *closed);
    }
    if (survey_.has_interrupted_swap) return action::FinishSwap();
    if (survey_.needs_upgrade) return action::Upgrade();
    if (config_.is_auto() && !start_.is_admitted) return consult_peers();

    const Status error = start_.store_error.ok() ? obstacle() : start_.store_error;
    const bool is_damaged = survey_.marks.store.divergence || storage::is_unreadable(error);
    const bool repairs_store = is_damaged && config_.self_repair && log_.state == LogState::kSound && is_store_at_fault(error);
    if (std::optional<Action> repair = is_damaged ? repair_log() : std::nullopt) return *repair;
    if (std::optional<Action> repair = repairs_store ? repair_store(error) : std::nullopt) return *repair;
    if (!error.ok()) {
      if (opens_again()) return action::GiveUpRepair();
      if (storage::may_pass(start_.log_repair_error)) {
        return wait_for_reads().value_or(refuse(start_.log_repair_error.with_context("cannot repair the log; start again")));
      }
      return wait_for_reads().value_or(repairs_store ? refuse_for_lack_of_source(error) : refuse(error));
    }
    if (is_store_abandoned() || is_store_purged()) return action::SetStoreAside{.has_log = log_.exists};
    return open();
  }

 private:
  Action open() const {
    const bool imports = log_.exists && store_.kind == StoreKind::kDatabase;
    if (!log_.exists || log_.is_empty) {
      const auto& admission = survey_.marks.first_start;
      const bool joins = config_.is_auto() ? admission && admission->founders.empty() : config_.existing_cluster;
      return joins ? Action(action::Join{imports}) : action::Found{imports};
    }
    if (config_.force_new_cluster) return action::ForceNewCluster{imports};
    return imports ? Action(action::TakeOver()) : action::Restart();
  }

  // --- after the member has closed ---

  static Action after(const event::Damaged& diverged) { return action::RecordDivergence{diverged.found.cause}; }

  // A supervisor would restart the only member at once, and it would serve an empty or half-copied directory. A member with
  // peers exits, because its successor needs the ports, unless it turns out to have lost only its store.
  Action after(const event::FilesLost& lost) const {
    if (!lost.has_peers) return action::Halt{std::string(lost.error.text())};
    if (!config_.self_repair) return action::Refuse{{lost.error, kDirectoryGone}};
    return action::AwaitDeletion{std::string(lost.error.text())};
  }

  Action after(const event::Removed& removed) const {
    return config_.is_auto() && removed.is_forced_out ? Action(action::StartOver()) : action::Stop();
  }

  // --- with --initial-cluster-state auto, until there is a log to run on ---

  Action consult_peers() const {
    if (const auto* const answers = std::get_if<event::Answered>(&attempts_.state)) {
      return action::Consult{recovery::decide(answers->local, answers->contacts)};
    }
    if (!survey_.marks.error.ok()) return wait_for_reads().value_or(refuse(survey_.marks.error));
    if (is_store_in_doubt()) return wait_for_reads().value_or(refuse(store_.error));
    if (store_.takeover.code() == Code::kFailedPrecondition) return refuse(store_.takeover);
    if (std::optional<Action> repair = repair_log()) return *repair;
    if (log_.state == LogState::kUnknown) return wait_for_reads().value_or(refuse(log_.error));
    return action::Consult{.draws_cluster_id = needs_cluster_id()};
  }

  // A restore computes the ids from the flags, so each one would get the same. A forced start finds longer logs by that id.
  bool needs_cluster_id() const {
    const size_t voters = survey_.marks.first_start ? 0 : log_.restored_voters.size();
    if (voters == 1) return log_.cluster_id == cluster::cluster_id({log_.self});
    return voters > 1 && !config_.force_new_cluster && !survey_.marks.is_renamed;
  }

  // It is in use or forbidden, or the operator must choose between it and member/snap/db.
  bool is_store_in_doubt() const {
    const Code code = store_.error.code();
    return code == Code::kFailedPrecondition || code == Code::kDeadlineExceeded || code == Code::kPermissionDenied;
  }

  // --- whether the member may run on its files ---

  Status obstacle() const {
    if (!survey_.marks.error.ok()) return survey_.marks.error;
    if (!store_.error.ok()) return store_.error;
    if (is_store_abandoned()) return {};
    if (Status without_log = log_.exists ? Status() : obstacle_without_log(); !without_log.ok()) return without_log;
    if (!store_.unsupported.ok()) return store_.unsupported;
    if (survey_.marks.exclusion && !config_.force_new_cluster) {
      return {Code::kFailedPrecondition, survey_.marks.exclusion->reason + " (" + config_.paths().exclusion() +
                                             "); start with --initial-cluster-state auto, or replace this member with an "
                                             "empty data directory"};
    }
    if (is_store_purged() && log_.start > base::Index(0)) {
      return {Code::kDataLoss,
              config_.snap_dir() + " is gone, which requests a rebuild from the log, but the log starts only after entry " +
                  std::to_string(log_.start.value()) +
                  ": if the data are damaged, remove this member from the cluster and add it again with a new data "
                  "directory; if it was lost in a copy, create it again, empty, to continue with " +
                  store_.path + " as it is"};
    }
    return log_.misfit.ok() ? store_.takeover : log_.misfit;
  }

  // A new member has neither a log nor a store. We create the log first, so a store without one has lost it: it was deleted,
  // its disk is not mounted, or --wal-dir changed. Bootstrapping on top of that store would serve data that no quorum agreed
  // on. Go etcd creates its database first, so an empty database may be left from a failed start.
  Status obstacle_without_log() const {
    if (!survey_.half_placed_restore.ok()) return survey_.half_placed_restore;
    if (store_.kind == StoreKind::kNone) return survey_.unfinished_restore;
    if (store_.kind == StoreKind::kDatabase && !store_.head.holds_data()) return {};
    std::string text = "no log in " + config_.effective_wal_dir() + " though " + store_.path + " holds a member's data: ";
    if (log_.is_at_default_place) {
      return {Code::kDataLoss,
              text + "the log is in " + config_.paths().default_wal() + "; start without --wal-dir, or move it"};
    }
    text += "set --wal-dir if the log is in a separate directory, mount its disk, or restore it; keep " + store_.path +
            " in any case, it may be the only copy";
    if (store_.kind == StoreKind::kDatabase) {
      text += "; if the log is lost, use 'etcdutl snapshot restore --skip-hash-check " + store_.path +
              "' with a new --data-dir; that file may lack the latest writes";
    }
    return {Code::kDataLoss, std::move(text)};
  }

  // etcd's manual rebuilds a member's data by moving member/snap, and the database in it, away: the next start replays the
  // log. Our store is outside that directory.
  bool is_store_purged() const {
    return log_.exists && store_.kind == StoreKind::kOurs && survey_.snap_folder == SnapFolder::kMissing &&
           !config_.force_new_cluster;
  }

  // Runbooks reset a member by deleting or emptying member/wal and member/snap, which hold all the data of Go etcd.
  // `rm snap/*` leaves our hidden file, like a young member whose log is lost, so that counts only for a member that is to
  // join.
  bool is_store_abandoned() const {
    const SnapFolder snap = survey_.snap_folder;
    const bool is_reset = snap == SnapFolder::kMissing || snap == SnapFolder::kEmpty ||
                          (snap == SnapFolder::kOnlyProbe && config_.existing_cluster);
    return is_reset && !log_.exists && !log_.is_at_default_place && store_.kind == StoreKind::kOurs &&
           survey_.half_placed_restore.ok() && !config_.force_new_cluster;
  }

  // --- repairs ---

  // Instead of a refusal that a failed read may have caused. Either the error passes, or a later survey takes it for damage.
  std::optional<Action> wait_for_reads() const {
    const bool has_lasted = attempts_.read_errors.lasted >= storage::kIoErrorPatience;
    if (!config_.self_repair || survey_.read_error.ok() || has_lasted) return std::nullopt;
    return wait_after(survey_.read_error);
  }

  Action wait_after(const Status& read_error) const {
    // The first survey may have spent its time before the error began, as in a wait for the store's lock.
    const bool has_waited = attempts_.read_errors.lasted > base::Duration(0);
    return action::WaitForReads{read_error, kReadRetryPause, has_waited ? survey_.took : base::Duration(0)};
  }

  std::optional<Action> repair_log() const {
    if (datadir::is_failed_read(start_.log_repair_error)) return wait_after(start_.log_repair_error);
    if (!config_.self_repair || !start_.log_repair_error.ok() || log_.misfit.ok() || is_store_in_doubt()) return std::nullopt;
    if (log_.state == LogState::kDamaged) return wait_for_reads().value_or(action::RestartLog());
    return std::nullopt;
  }

  // Whether another copy of the store would cure `error`, or the divergence.
  bool is_store_at_fault(const Status& error) const {
    if (!store_.error.ok()) return store_.has_folder && storage::is_unreadable(store_.error);
    if (!survey_.marks.store.divergence && error.code() != Code::kDataLoss) return false;
    if (store_.kind != StoreKind::kDatabase || store_.database == DatabaseRole::kExport) return true;
    // The errors of a takeover are for the operator.
    const bool is_behind = store_.head.is_installing || store_.head.index < log_.start;
    return is_behind && (!log_.is_shortened || config_.unsafe_no_fsync);
  }

  // nullopt: nothing is left to try.
  std::optional<Action> repair_store(const Status& error) const {
    // With `auto`, the peers say that too, and the member starts over as any removed one does.
    if (repair_ != nullptr && repair_->last.result.outcome == recovery::RepairResult::Outcome::kRemoved && !config_.is_auto()) {
      return action::Refuse{{repair_->last.result.error, kRepairFailed}};
    }
    const auto is_untried = [this](RepairSource source) { return repair_ == nullptr || repair_->source < source; };
    if (may_use_own_files(error)) {
      const bool has_file = store_.database == DatabaseRole::kExport;
      if (has_file && is_untried(RepairSource::kDatabaseFile)) return replace_store(RepairSource::kDatabaseFile, error);
      const bool lacks_writes = !store_.error.ok() || (store_.kind == StoreKind::kOurs && store_.head.index < log_.start);
      if (lacks_writes && is_untried(RepairSource::kRecentWrites)) return replace_store(RepairSource::kRecentWrites, error);
    }
    // A forced start says that the peers are gone.
    if (log_.peers.empty() || config_.force_new_cluster) return std::nullopt;
    if (repair_ != nullptr && repair_->peer_tries >= kRepairTriesMin && !repair_->last.is_snapshot_on_its_way &&
        repair_->spent >= (repair_->needs_leader ? kLeaderSnapshotPatience : kRepairPatience)) {
      return action::GiveUpRepair();
    }
    return replace_store(RepairSource::kPeers, error);
  }

  // The file has diverged with the store, and our replay of Go's entries need not give Go's results.
  bool trusts_own_files() const { return !survey_.marks.store.divergence && store_.database != DatabaseRole::kLostResults; }

  // Storage that gives I/O errors often comes back, and then nothing needs to be rebuilt. Own files that have just given a
  // store which fails would give the same again.
  bool may_use_own_files(const Status& error) const {
    const bool may_pass = storage::may_pass(error) && attempts_.read_errors.lasted < storage::kIoErrorPatience;
    const bool needs_peer = start_.damage && start_.damage->found.needs_peer;
    return trusts_own_files() && !may_pass && !needs_peer && !attempts_.has_used_own_files;
  }

  Action replace_store(RepairSource source, const Status& error) const {
    const std::optional<std::string>& divergence = survey_.marks.store.divergence;
    const size_t number = repair_ != nullptr ? repair_->peer_tries : 0;
    return action::ReplaceStore{{.source = source,
                                 .cause = divergence.value_or(datadir::cause_of(error)),
                                 .self = log_.self,
                                 .cluster_id = log_.cluster_id,
                                 .term = log_.term,
                                 .log_start = log_.start,
                                 .peers = log_.peers,
                                 .has_diverged = divergence.has_value(),
                                 .lineage = survey_.lineage,
                                 .last_index = log_.last_index,
                                 .trusts_own_files = trusts_own_files()},
                                number,
                                repair_ != nullptr && number == 0 ? base::Duration(0) : pause_before_try()};
  }

  base::Duration pause_before_try() const {
    // A member that can serve has spent the pause for its failures in service, and only needs the shortest between two tries.
    datadir::FailedRepairs failed = attempts_.failed_repairs;
    if (can_serve()) failed = {repair_ != nullptr ? std::optional(base::Duration(0)) : std::nullopt};
    if (!can_serve() && failed.closings > 0) failed = {};
    const base::Duration spent = repair_ != nullptr ? repair_->spent : base::Duration(0);
    return survey_.marks.repairs.backoff(survey_.unix_ms + spent / std::chrono::milliseconds(1), failed);
  }

  bool can_serve() const { return start_.damage && start_.damage->can_serve; }

  // Damage that has stopped the member may have passed, or the member has written the value again while it closed.
  bool opens_again() const {
    return can_serve() || (start_.damage && start_.damage->was_open && attempts_.stops_by_damage == 1);
  }

  Action refuse_for_lack_of_source(const Status& error) const {
    if (repair_ != nullptr && !repair_->local_fault.ok()) {
      const std::string text = datadir::cause_of(error) + "; its repair has failed: " + datadir::cause_of(repair_->local_fault);
      return refuse(
          {repair_->local_fault.code(), text + "; free space for another copy of the store or fix the disk, and start again"});
    }
    const std::string text = datadir::cause_of(error) + "; " + std::string(storage::kRecoveryAdvice);
    return action::Refuse{{Status(error.code(), text, error.cause())}, /*lacks_source=*/true};
  }

  const Survey& survey_;
  const cluster::Config& config_;
  const Attempts& attempts_;
  const Survey::Log& log_ = survey_.log;
  const Survey::Store& store_ = survey_.store;
  const Attempts::Start& start_ = attempts_.start;
  const Attempts::Repairing* const repair_ = std::get_if<Attempts::Repairing>(&attempts_.state);  // null: no try has failed
};

}  // namespace

Action plan(const Survey& survey, const cluster::Config& config, const Attempts& attempts) {
  return Planner(survey, config, attempts).next();
}

}  // namespace lifecycle
