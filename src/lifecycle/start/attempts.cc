#include "lifecycle/start/attempts.h"

#include <utility>

#include "storage/damage.h"

namespace lifecycle {
namespace {

void record_try(const action::ReplaceStore& tried, const event::StoreNotReplaced& failed, Attempts& attempts) {
  Attempts::Tries& tries = attempts.start.tries;
  ++tries.count;
  tries.spent += tried.pause + failed.took;
  tries.last = failed;
  tries.needs_leader = tries.needs_leader || failed.result.outcome == recovery::RepairResult::Outcome::kNoSnapshot;
  // One that fails late, as on a full disk, has cost a peer a whole snapshot.
  if (!attempts.start.can_serve) attempts.failed_repairs = {.cost = failed.took};
}

void record_giving_up(Attempts& attempts) {
  ++attempts.repairs_given_up;
  if (attempts.start.can_serve) attempts.failed_repairs = {kRepairPatience, attempts.failed_repairs.closings + 1};
  attempts.start = {};
}

void record_closing(const Event& outcome, Attempts& attempts) {
  const auto* const damaged = std::get_if<event::Damaged>(&outcome);
  if (damaged == nullptr || damaged->was_open) {
    attempts.has_replaced_store = false;
    attempts.repairs_given_up = 0;
  }
  attempts.forces_new_cluster = false;
  attempts.waited_for_reads = {};
  attempts.start.log_repair_error = {};
  if (const auto* const lost = std::get_if<event::FilesLost>(&outcome)) attempts.closed = *lost;
  if (const auto* const removed = std::get_if<event::Removed>(&outcome)) attempts.closed = *removed;
  if (damaged != nullptr) {
    if (damaged->found.is_divergence) attempts.closed = *damaged;
    attempts.start.store_error = {base::Code::kDataLoss, damaged->found.cause};
    attempts.start.can_serve = damaged->can_serve;
    attempts.start.may_have_passed =
        damaged->was_open && !damaged->can_serve && !std::exchange(attempts.was_stopped_by_damage, true);
  }
}

}  // namespace

datadir::SurveyOptions Attempts::survey_options() const {
  return {.read_errors_have_lasted = waited_for_reads >= storage::kIoErrorPatience,
          .reads_whole_store = storage::may_pass(start.store_error)};
}

void Attempts::record_survey(const datadir::Survey& survey) {
  if (survey.read_error.ok()) waited_for_reads = {};
}

void Attempts::record(const Action& action, const Event& outcome) {
  closed.reset();
  answers.reset();
  const auto* const wait = std::get_if<action::WaitForReads>(&action);
  if (wait != nullptr) waited_for_reads += wait->pause + wait->survey_took;

  if (const auto* const answered = std::get_if<event::Answered>(&outcome)) {
    answers = *answered;
  } else if (const auto* const open_failed = std::get_if<event::OpenFailed>(&outcome)) {
    start.store_error = open_failed->error;
  } else if (const auto* const not_repaired = std::get_if<event::LogNotRepaired>(&outcome)) {
    start.log_repair_error = not_repaired->error;
  } else if (const auto* const not_replaced = std::get_if<event::StoreNotReplaced>(&outcome)) {
    record_try(std::get<action::ReplaceStore>(action), *not_replaced, *this);
  } else if (std::holds_alternative<action::Run>(action)) {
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
    if (std::holds_alternative<action::ReplaceStore>(action)) {
      has_replaced_store = true;
      was_stopped_by_damage = false;
    }
    if (wait == nullptr && !std::holds_alternative<action::Consult>(action)) failed_repairs = {};
  }
}

}  // namespace lifecycle
