#include "lifecycle/start/life.h"

#include <utility>

#include "base/log.h"
#include "datadir/data_dir.h"
#include "datadir/repair/log_repair.h"
#include "datadir/repair/store_finding.h"
#include "datadir/upgrade.h"
#include "lifecycle/start/plan.h"
#include "recovery/staged_restore.h"

namespace lifecycle {
namespace {

template <class... Cases>
struct ActionCases : Cases... {
  using Cases::operator()...;
};
template <class... Cases>
ActionCases(Cases...) -> ActionCases<Cases...>;

std::optional<Action> end_after(const Event& outcome) {
  if (const auto* const failure = std::get_if<Failure>(&outcome)) return action::Refuse{*failure};
  if (std::holds_alternative<event::Stopped>(outcome)) return action::Stop();
  return std::nullopt;
}

}  // namespace

void Life::run() {
  is_looping_ = true;
  while (!under_way_) {
    const Action action = end_ ? *end_ : choose();
    // Any other action needs the files unlocked.
    if (!opening_of(action)) files_ = {};
    under_way_ = action;
    shell_.announce(action);
    act(action);
  }
  is_looping_ = false;
}

Action Life::choose() {
  config_.force_new_cluster = attempts_.forces_new_cluster;
  if (attempts_.needs_survey() && !shell_.is_stopping()) {
    const bool is_waiting = config_.is_auto() && !attempts_.start.is_admitted;
    if (std::optional<Action> end = end_after(shell_.enter_directory(is_waiting))) return *end;
    survey_ =
        datadir::survey(config_, shell_.disk(), shell_.clock(), shell_.wait_for_store(), &files_, attempts_.survey_options());
    attempts_.record_survey(survey_);
  }
  Action action = plan(survey_, config_, attempts_);
  // A verdict is worth one attempt to write it.
  return shell_.is_stopping() && !std::holds_alternative<action::RecordDivergence>(action) ? action::Stop() : std::move(action);
}

void Life::act(const Action& action) {
  const Shell::Done done = [this](const Event& outcome) { on_done(outcome); };
  const auto open = [&] { shell_.run(opening_of(action).value(), std::exchange(files_, {}), attempts_.failed_repairs, done); };
  const ActionCases cases{
      [&](const action::FinishSwap&) { done(done_or_failed(recovery::settle_interrupted_restore(config_, shell_.disk()))); },
      [&](const action::Upgrade&) {
        const base::Status upgraded = datadir::upgrade_directory(shell_.disk(), config_, shell_.wait_for_store());
        done(shell_.is_stopping() ? event::Stopped() : done_or_failed(upgraded));
      },
      [&](const action::SetStoreAside& aside) {
        const auto move = aside.has_log ? datadir::set_purged_store_aside : datadir::set_abandoned_store_aside;
        done(done_or_failed(move(config_, shell_.disk())));
      },
      [&](const action::Consult& consult) { shell_.consult(consult, survey_, done); },
      [&](const action::StartOver&) { done(event::Done()); },
      [&](const action::RecordDivergence& record) { shell_.record_divergence(record, done); },
      [&](const action::WaitForReads& wait) {
        if (attempts_.read_errors.lasted == base::Duration(0)) {
          base::log::warn("cannot read a file; trying again before it counts as damaged", {{"error", wait.error}});
        }
        shell_.pause(wait.pause, done);
      },
      [&](const action::RestartLog&) { done(restart_log()); },
      [&](const action::ReplaceStore& replace) { shell_.replace_store(replace, done); },
      [&](const action::GiveUpRepair&) { done(event::Done()); },
      [&](const action::Found&) { open(); },
      [&](const action::Join&) { open(); },
      [&](const action::Restart&) { open(); },
      [&](const action::TakeOver&) { open(); },
      [&](const action::ForceNewCluster&) { open(); },
      [&](const action::AwaitDeletion& await) { shell_.await_deletion(await, done); },
      [&](const action::Halt& halt) { shell_.halt(halt, done); },
      [](const action::Refuse&) {},
      [](const action::Stop&) {}};
  std::visit(cases, action);
}

Event Life::restart_log() {
  const base::Instant began = shell_.clock().now();
  const base::Status repaired = datadir::repair_log(config_, shell_.disk(), shell_.clock(), survey_, shell_.wait_for_store(),
                                                    attempts_.survey_options().read_errors_have_lasted);
  if (repaired.ok()) return event::Done();
  if (!datadir::is_failed_read(repaired)) {
    base::log::info("cannot repair the log from the store", {{"reason", datadir::cause_of(repaired)}});
  }
  return event::LogNotRepaired{repaired, shell_.clock().now() - began};
}

void Life::on_done(const Event& outcome) {
  end_ = end_after(outcome);
  if (!end_) attempts_.record(under_way_.value(), outcome);
  under_way_.reset();
  if (!is_looping_) run();
}

}  // namespace lifecycle
