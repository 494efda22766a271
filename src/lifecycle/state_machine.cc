#include "lifecycle/state_machine.h"

#include <algorithm>

#include "base/verify.h"
#include "datadir/repair/repair_history.h"

namespace lifecycle {
namespace {

constexpr base::Duration kServingPauseMin = std::chrono::seconds(10);
// Each takes 5 s. Storage that gives I/O errors often comes back, and then nothing needs to be rebuilt.
constexpr int kRepairsBeforeRebuildForIoError = 3;

}  // namespace

StateMachine::StateMachine(const cluster::Config& config)
    : is_auto_(config.is_auto()), may_repair_(config.self_repair), forces_new_cluster_(config.force_new_cluster) {
  begin();
}

void StateMachine::step(const Event& result) {
  VERIFY(!has_ended());
  std::visit([this](const auto& typed) { this->on(typed); }, result);
}

void StateMachine::begin() {
  open_error_ = {};
  can_serve_ = false;
  state_ = is_auto_ ? State::kWaiting : State::kInspecting;
}

void StateMachine::suspect_store(const std::string& cause) {
  open_error_ = {base::Code::kDataLoss, cause};
  state_ = State::kInspecting;
}

void StateMachine::on(const event::Done&) {
  if (state_ == State::kWaiting) {
    state_ = State::kInspecting;
  } else if (state_ == State::kOpening) {
    forces_new_cluster_ = has_repaired_ = false;
    failed_repairs_ = 0;
    state_ = State::kServing;
  } else if (state_ == State::kSettling) {
    suspect_store(verdict_);
  } else {
    VERIFY(state_ == State::kRecording || state_ == State::kRepairing || state_ == State::kInspecting);
    has_repaired_ = has_repaired_ || state_ == State::kRepairing;
    repair_pause_ = {};
    begin();
  }
}

void StateMachine::on(const event::NoSnapshot&) {
  VERIFY(state_ == State::kRepairing || state_ == State::kInspecting);
  ++failed_repairs_;
  if (!can_serve_ && plan_.peers.empty() && plan_.may_use_own_log) return on(Failure{open_error_});
  if (can_serve_) repair_pause_ = std::clamp(2 * repair_pause_, kServingPauseMin, datadir::kRepairBackoffMax);
  begin();
}

void StateMachine::on(const event::Inspected& inspected) {
  VERIFY(state_ == State::kInspecting);
  const std::optional<datadir::DirectoryState>& found = inspected.directory;
  const bool is_repairable = may_repair_ && found && found->log == datadir::DirectoryState::Log::kSound && found->store_damage;
  // A forced start says that the peers are gone.
  const bool has_peers = is_repairable && !found->peers.empty() && !forces_new_cluster_;
  // A store that does not open after a repair would not after a replay either.
  const bool has_own_log = is_repairable && !found->store_damage->is_divergence && !has_repaired_;
  if (has_peers || has_own_log) {
    // The peers get one try first.
    const int tries = open_error_.cause() == base::Cause::kIoError ? kRepairsBeforeRebuildForIoError : has_peers ? 1 : 0;
    plan_ = {.cause = found->store_damage->cause,
             .self = found->self,
             .cluster_id = found->cluster_id,
             .term = found->term,
             .log_start = found->log_start,
             .peers = has_peers ? found->peers : std::vector<cluster::Member>(),
             .has_diverged = found->store_damage->is_divergence,
             .lineage = found->lineage,
             .last_index = found->last_index,
             .may_use_own_log = has_own_log && failed_repairs_ >= tries};
    state_ = State::kRepairing;
  } else if (open_error_.ok()) {
    state_ = State::kOpening;
  } else if (can_serve_) {
    on(event::NoSnapshot());
  } else {
    on(Failure{open_error_});
  }
}

void StateMachine::on(const event::OpenFailed& failed) {
  VERIFY(state_ == State::kOpening && !failed.error.ok());
  open_error_ = failed.error;
  state_ = State::kInspecting;
}

void StateMachine::on(const event::Damaged& damaged) {
  VERIFY(state_ == State::kOpening || state_ == State::kServing);
  forces_new_cluster_ = false;
  can_serve_ = damaged.can_serve;
  if (damaged.found.has_no_donor) ++failed_repairs_;
  if (!damaged.found.is_divergence) return suspect_store(damaged.found.cause);
  verdict_ = damaged.found.cause;
  state_ = State::kRecording;
}

// A supervisor would restart the only member at once, and it would serve an empty or half-copied directory. A member with peers
// exits, because its successor needs the ports, unless it turns out to have lost only its store.
void StateMachine::on(const event::FilesLost& lost) {
  VERIFY(state_ == State::kOpening || state_ == State::kServing);
  if (lost.has_peers && !may_repair_) return on(Failure{lost.error, kDirectoryGone});
  forces_new_cluster_ = false;
  verdict_ = lost.error.text();
  state_ = lost.has_peers ? State::kSettling : State::kHalted;
}

void StateMachine::on(const event::Removed& removed) {
  VERIFY(state_ == State::kServing);
  if (is_auto_ && removed.is_forced_out) return begin();
  state_ = State::kStopped;
}

void StateMachine::on(const event::Stopped&) { state_ = State::kStopped; }

void StateMachine::on(const Failure& failure) {
  failure_ = failure;
  state_ = State::kFailed;
}

}  // namespace lifecycle
