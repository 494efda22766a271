#include "member/repair/self_repair.h"

#include <utility>

#include "base/bytes.h"
#include "base/log.h"
#include "member/metrics.h"

namespace member {
namespace {

// A small store is repaired within milliseconds, so probes and clients would never see that it had diverged.
constexpr base::Duration kDivergedRestartDelay = std::chrono::seconds(5);
// Operators who enable etcd's periodic checks expect their CORRUPT alarm, so those get time to raise it.
constexpr base::Duration kCorruptAlarmRestartDelay = std::chrono::seconds(10);

}  // namespace

SelfRepair::SelfRepair(Parts parts)
    : parts_(std::move(parts)),
      history_(datadir::load_repair_history(environment_.files, config_.member_dir())),
      earlier_mark_(datadir::read_damage_mark(environment_.files, config_.member_dir())),
      was_declined_(earlier_mark_ && !config_.force_new_cluster && membership_.members().size() > 1),
      scrubber_(config_, environment_, parts_.store, parts_.saved_index,
                [this](const ScrubOutcome& outcome) { on_scrubbed(outcome); }) {
  if (parts_.store != nullptr) parts_.store->set_damage_handler([this](const base::Status& damage) { on_damage(damage); });
  environment_.metrics.repairs.set_total(history_.total);
}

void SelfRepair::set_restart(std::function<void()> restart) {
  restart_ = std::move(restart);
  tick(environment_.loop.clock().now());
}

bool SelfRepair::start() {
  scrubber_.start();
  if (!earlier_mark_ || has_verdict_) return true;
  // Damage is found again if it is still there, but divergence would be served for some seconds.
  if (earlier_mark_->is_divergence && was_declined_) return false;
  const base::Status removed = datadir::remove_damage_mark(environment_.files, config_.member_dir());
  base::log::warn("starting with a store that was marked as damaged", {{"cause", earlier_mark_->cause}, {"error", removed}});
  return true;
}

void SelfRepair::stop() {
  is_ending_ = true;
  scrubber_.stop();
  if (retried_mark_ != nullptr && !retried_mark_->saved().ok()) retried_mark_->rewrite(*retried_mark_->text());
}

void SelfRepair::tick(base::Instant now) {
  can_repair_ = config_.self_repair && restart_ != nullptr && !was_declined_ && membership_.members().size() > 1;
  restart_if_due(now);
}

void SelfRepair::restart_if_due(base::Instant now) {
  if (!is_due() || is_ending_ || now < restart_not_before_) return;
  // The alarm asks for an operator, who may want to examine the member first.
  if (has_diverged_ && alarms_.any(AlarmType::kCorrupt)) return;
  is_ending_ = true;
  environment_.loop.post(restart_);
}

// A second thread waits here until the first has tried to write the mark, so that it cannot end the process before.
void SelfRepair::mark(const std::string& cause) {
  std::call_once(marking_, [&] {
    verdict_ = cause;
    const base::Status marked = datadir::write_damage_mark(environment_.files, config_.member_dir(), verdict_);
    has_verdict_ = true;
    if (marked.ok()) return;
    base::log::error("cannot mark the store for a repair; check the disk", {{"error", marked}});
    environment_.loop.post([this] {
      retried_mark_ = datadir::hold_damage_mark(environment_.files, environment_.loop, config_.member_dir(), verdict_);
    });
  });
}

void SelfRepair::on_damage(const base::Status& damage) {
  if (can_repair_) mark(datadir::cause_of(damage));
  if (is_reported_.exchange(true)) return;
  const std::string id = base::hex(membership_.self().value());
  if (is_due()) {
    base::log::error("the store is damaged; repairing it from a peer",
                     {{"local-member-id", id}, {"cause", datadir::cause_of(damage)}});
  } else {
    base::log::error("the store is damaged", {{"local-member-id", id}, {"error", damage}});
  }
  environment_.loop.post([this, damage] { handle_damage(damage); });
}

void SelfRepair::handle_damage(const base::Status& damage) {
  store_damage_ = datadir::cause_of(damage);
  if (!is_due()) return;
  // The code is Unavailable, so that clients retry on another member.
  health_.fail(base::Status(base::Code::kUnavailable, "etcdserver: this member's store is corrupt: " + store_damage_));
  restart_if_due(environment_.loop.clock().now());
}

void SelfRepair::on_diverged(base::Index index) {
  has_diverged_ = true;
  const bool has_etcd_checks =
      config_.corrupt_check_time > base::Duration(0) || config_.feature_gates.enabled(cluster::Feature::kCompactHashCheck);
  restart_not_before_ = environment_.loop.clock().now() + (has_etcd_checks ? kCorruptAlarmRestartDelay : kDivergedRestartDelay);
  mark(datadir::divergence_cause(index));
}

void SelfRepair::on_file_replaced(std::string_view message, const base::Status& damage) {
  const std::string cause = datadir::cause_of(damage);
  const int64_t unix_ms = environment_.loop.clock().unix_ns() / 1'000'000;
  // A start looks for `replays_log` in the newest record, and this repair has not changed the store.
  const bool replays_log = !history_.recent.empty() && history_.recent.back().replays_log;
  history_.add({unix_ms, 0, cause, datadir::kOwnStoreSource, replays_log});
  environment_.metrics.repairs.set_total(history_.total);
  base::log::warn(message, {{"local-member-id", base::hex(membership_.self().value())}, {"cause", cause}});
  if (const size_t count = history_.count_within(std::chrono::hours(24), unix_ms); count > 1) {
    base::log::warn("the files need repeated repairs; check this member's disk and memory", {{"repairs-in-last-day", count}});
  }
  environment_.helper.submit(
      [&disk = environment_.files, dir = config_.member_dir(), history = history_] {
        const base::Status saved = datadir::save_repair_history(disk, dir, history);
        if (!saved.ok()) base::log::warn("cannot record the repair", {{"error", saved}});
      },
      [] {});
}

// A start reads no .snap file. They name the peers for a repair of the store, and Go etcd needs them.
void SelfRepair::replace_snap_file(const ScrubOutcome& outcome) {
  // The new snapshot needs a new entry, so an idle member keeps lacking the file. That counts once.
  if (snap_damaged_at_ == outcome.snapshot_index) return;
  snap_damaged_at_ = outcome.snapshot_index;
  parts_.take_snapshot(outcome.snapshot_index + 1);
  on_file_replaced("replacing a .snap file with the next snapshot", outcome.snap);
}

void SelfRepair::on_scrubbed(const ScrubOutcome& outcome) {
  if (!outcome.store.ok()) on_damage(outcome.store);
  if (!outcome.index.ok()) parts_.rebuild_index(outcome.index_file, outcome.index);
  if (!outcome.snap.ok()) replace_snap_file(outcome);
  log_damage_ = datadir::cause_of(outcome.log);
  if (outcome.log.ok()) return;
  // The member keeps running: it still knows all that it acknowledged, and a restart could cost the cluster its quorum.
  base::log::error("the log is damaged; this member may be unable to restart", {{"error", outcome.log}});
}

}  // namespace member
