#include "lifecycle/start/attempts.h"

#include <utility>

#include "storage/damage.h"

namespace lifecycle {
namespace {

bool can_serve(const Attempts& attempts) { return attempts.start.damage && attempts.start.damage->can_serve; }

void record_try(const action::ReplaceStore& tried, const event::StoreNotReplaced& failed, Attempts::Repairing repair,
                Attempts& attempts) {
  using Outcome = recovery::RepairResult::Outcome;
  repair.source = tried.plan.source;
  repair.last = failed;
  const bool asked_peers = repair.source == recovery::RepairSource::kPeers;
  if (asked_peers) {
    ++repair.peer_tries;
    repair.spent += tried.pause + failed.took;
    repair.needs_leader = repair.needs_leader || failed.result.outcome == Outcome::kNoSnapshot;
  }
  const bool is_local = failed.result.outcome == Outcome::kLocalFault;
  if (is_local) repair.local_fault = failed.result.error;
  attempts.state = repair;
  if (!attempts.start.damage) attempts.read_errors.lasted += tried.pause + failed.took;
  if (can_serve(attempts)) return;
  // One that fails late, as on a full disk, has cost a peer a whole snapshot.
  datadir::FailedRepairs& costs = attempts.failed_repairs;
  if (asked_peers || is_local) costs = {.cost = failed.took, .local_faults = costs.local_faults + (is_local ? 1 : 0)};
}

void record_giving_up(Attempts& attempts) {
  if (can_serve(attempts)) attempts.failed_repairs = {kRepairPatience, attempts.failed_repairs.closings + 1};
  attempts.start = {};
}

void record_closing(const Event& outcome, Attempts& attempts) {
  attempts.forces_new_cluster = false;
  attempts.read_errors = {};
  attempts.start.log_repair_error = {};
  if (const auto* const lost = std::get_if<event::FilesLost>(&outcome)) attempts.state = Attempts::Closed(*lost);
  if (const auto* const removed = std::get_if<event::Removed>(&outcome)) attempts.state = Attempts::Closed(*removed);
  const auto* const damaged = std::get_if<event::Damaged>(&outcome);
  if (damaged == nullptr || damaged->can_serve) attempts.has_used_own_files = false;
  if (damaged == nullptr) return;
  if (damaged->found.is_divergence) attempts.state = Attempts::Closed(*damaged);
  attempts.start.store_error = {base::Code::kDataLoss, damaged->found.cause};
  attempts.start.damage = *damaged;
  if (damaged->was_open && !damaged->can_serve) ++attempts.stops_by_damage;
}

}  // namespace

datadir::SurveyOptions Attempts::survey_options() const {
  return {.read_errors_have_lasted = read_errors.lasted >= storage::kIoErrorPatience,
          .reads_whole_store = read_errors.were_met_by_opening};
}

void Attempts::record_survey(const datadir::Survey& survey) {
  if (survey.read_error.ok() && survey.log.state != datadir::Survey::Log::State::kDamaged) read_errors = {};
}

void Attempts::record(const Action& action, const Event& outcome) {
  const State before = std::exchange(state, Surveying());
  const auto* const wait = std::get_if<action::WaitForReads>(&action);
  if (wait != nullptr) read_errors.lasted += wait->pause + wait->survey_took;

  if (const auto* const answered = std::get_if<event::Answered>(&outcome)) {
    state = *answered;
  } else if (const auto* const open_failed = std::get_if<event::OpenFailed>(&outcome)) {
    start.store_error = open_failed->error;
    read_errors.were_met_by_opening = storage::may_pass(open_failed->error);
  } else if (const auto* const not_repaired = std::get_if<event::LogNotRepaired>(&outcome)) {
    start.log_repair_error = not_repaired->error;
    // The first try may have read for long before the error began.
    if (read_errors.lasted > base::Duration(0)) read_errors.lasted += not_repaired->took;
  } else if (const auto* const failed = std::get_if<event::StoreNotReplaced>(&outcome)) {
    const auto& tried = std::get<action::ReplaceStore>(action);
    const auto* const repair = std::get_if<Repairing>(&before);
    record_try(tried, *failed, repair != nullptr ? *repair : Repairing{tried.plan.source, *failed}, *this);
  } else if (opening_of(action)) {
    record_closing(outcome, *this);
  } else if (std::holds_alternative<action::GiveUpRepair>(action)) {
    record_giving_up(*this);
  } else if (const auto* const deletion = std::get_if<action::AwaitDeletion>(&action)) {
    start.store_error = {base::Code::kDataLoss, deletion->loss};
  } else if (std::holds_alternative<action::Consult>(action) && std::holds_alternative<event::Done>(outcome)) {
    start.is_admitted = true;
  } else if (!std::holds_alternative<action::SetStoreAside>(action)) {
    // The directory may be another one now, so what was learned of it no longer counts.
    start = {};
    if (const auto* const replaced = std::get_if<action::ReplaceStore>(&action)) {
      has_used_own_files = replaced->plan.source != recovery::RepairSource::kPeers;
      stops_by_damage = 0;
    }
    if (wait == nullptr && !std::holds_alternative<action::Consult>(action)) failed_repairs = {};
  }
}

}  // namespace lifecycle
