#include "member/integrity/self_repair.h"

#include <algorithm>
#include <utility>

#include "base/brief_log.h"
#include "base/bytes.h"
#include "base/log.h"
#include "base/read_time.h"
#include "datadir/data_dir.h"
#include "datadir/repair/damaged_values.h"
#include "datadir/repair/log_replay.h"
#include "datadir/repair/reached_index.h"
#include "member/integrity/peer_hash.h"
#include "member/metrics.h"
#include "mvcc/store.h"
#include "peer/transport.h"

namespace member {
namespace {

// A small store is repaired within milliseconds, so probes and clients would never see that it had diverged.
constexpr base::Duration kDivergedRestartDelay = std::chrono::seconds(5);
// Operators who enable etcd's periodic checks expect their CORRUPT alarm, so those get time to raise it.
constexpr base::Duration kCorruptAlarmRestartDelay = std::chrono::seconds(10);
// A source that fails its check is checked for at most a tenth of the time, unless one takes over six seconds.
constexpr int kDonorPauseFactor = 10;
constexpr base::Duration kDonorPauseMin = std::chrono::seconds(1), kDonorPauseMax = std::chrono::seconds(60);
constexpr base::Duration kDonorHashTimeout = std::chrono::seconds(5);  // plus the time to read the store
constexpr uint64_t kRewrittenRangeBytes = 64u << 20;  // of the values after a damaged one, which may share its block
constexpr std::string_view kStoreDamageState = "store damage";

// The file stops following a store that it cannot read.
bool log_reaches_database(io::Disk& disk, const cluster::Config& config) {
  const base::Index index = datadir::exported_index(disk, config.member_dir());
  const base::Result<storage::WalSnapshot> snapshot = storage::Wal::newest_snapshot(disk, config.effective_wal_dir());
  return snapshot.ok() &&
         (index >= snapshot->index || datadir::OlderEntries::find(disk, config.effective_wal_dir(), index, *snapshot).ok());
}

}  // namespace

SelfRepair::SelfRepair(Parts parts)
    : parts_(std::move(parts)),
      past_(parts_.marks.repairs),
      scrubber_(config_, environment_, parts_.store, parts_.saved_index,
                [this](const ScrubOutcome& outcome) { on_scrubbed(outcome); }),
      check_({.config = config_,
              .environment = environment_,
              .store = parts_.store,
              .on_damaged = std::bind_front(&SelfRepair::on_still_damaged, this),
              .on_sound = [this] { on_sound(); }}) {
  if (parts_.store != nullptr) parts_.store->set_damage_handler(std::bind_front(&SelfRepair::on_damage, this));
  environment_.metrics.repairs.set_total(past_.total);
}

void SelfRepair::set_restart(Restart restart, const datadir::FailedRepairs& failed) {
  restart_ = std::move(restart);
  const base::Duration pause = past_.backoff(clock_.unix_ns() / 1'000'000, failed);
  restart_not_before_ = std::max(restart_not_before_, clock_.now() + pause);
}

void SelfRepair::stop() {
  is_ending_ = true;
  scrubber_.stop();
  check_.stop();
  if (!divergence_.saved().ok()) divergence_.save();
}

// --- the finding ---

std::string SelfRepair::store_damage() const {
  const std::lock_guard hold(mutex_);
  return store_damage_;
}

void SelfRepair::on_damage(const base::Status& damage, storage::Evidence evidence) {
  if (const std::lock_guard hold(mutex_); store_damage_.empty()) {
    store_damage_ = datadir::cause_of(damage);
    base::log::error("the store is damaged; requests that need the damaged part fail",
                     {{"local-member-id", base::hex(membership_.self().value())},
                      {"error", store_damage_},
                      base::log::begins(std::string(kStoreDamageState))});
  }
  environment_.loop.post(
      [this, damage, evidence] { evidence == storage::Evidence::kWrongRow ? on_still_damaged(damage, {}) : check_.start(); });
}

void SelfRepair::on_compacted() {
  if (is_confirmed_) check_.start();
}

void SelfRepair::on_still_damaged(const base::Status& damage, const DamagedValue& value) {
  {
    const std::lock_guard hold(mutex_);
    store_damage_ = datadir::cause_of(damage);
  }
  const base::Instant now = clock_.now();
  if (!failing_since_) failing_since_ = now;
  damaged_value_ = value;
  is_confirmed_ = is_confirmed_ || storage::is_damage(damage) || now - *failing_since_ >= storage::kIoErrorPatience;
  // Only the log names the key, because every user may read the finding.
  if (is_confirmed_ && !value.key.empty() && std::exchange(logged_value_, value) != value) {
    base::log::error("a value is damaged; unless the member repairs itself, overwrite or delete the key, and compact",
                     {{"key", value.key}, {"revision", value.revision}});
  }
  tick(now);
}

void SelfRepair::on_sound() {
  is_confirmed_ = false;
  tried_damage_.clear();
  failing_since_.reset();
  logged_value_ = {};
  const std::lock_guard hold(mutex_);
  if (std::exchange(store_damage_, {}).empty()) return;
  base::log::info("the whole store can be read again", {base::log::ends(std::string(kStoreDamageState)), base::log::shown()});
}

void SelfRepair::on_diverged(base::Index index) {
  const bool has_etcd_checks =
      config_.corrupt_check_time > base::Duration(0) || config_.feature_gates.enabled(cluster::Feature::kCompactHashCheck);
  restart_not_before_ = clock_.now() + (has_etcd_checks ? kCorruptAlarmRestartDelay : kDivergedRestartDelay);
  divergence_.set(datadir::divergence_cause(index));
}

// --- the way to a repair ---

std::optional<datadir::StoreFinding> SelfRepair::repair_cause() const {
  // If the start could not repair a diverged store, another one would not either.
  if (!config_.self_repair || restart_ == nullptr || parts_.marks.store.divergence) return std::nullopt;
  if (divergence_.holds() && membership_.members().size() <= 1) return std::nullopt;
  if (divergence_.holds()) return datadir::StoreFinding{*divergence_.text(), true};
  std::string damage = store_damage();
  return damage.empty() ? std::nullopt : std::optional(datadir::StoreFinding{std::move(damage)});
}

void SelfRepair::tick(base::Instant now) {
  if (is_ending_) return;
  if (now >= check_log_again_at_) scrubber_.check_log();
  if (wants_values()) rewrite_values();
  if (now < restart_not_before_) return;
  // The alarm asks for an operator, who may want to examine the member first.
  if (divergence_.holds() && repair_cause() && !parts_.alarms.any(AlarmType::kCorrupt)) return restart(/*needs_peer=*/true);
  if (!wants_source()) return;
  base::Instant& next_file_check = next_check_at_[membership_.self()];
  if (now >= next_file_check) {
    next_file_check = base::Instant::max();
    check_database(std::make_shared<DatabaseCheck>(environment_.files, config_.paths().database()), now);
  }
  if (next_file_check == base::Instant::max() || environment_.members == nullptr) return;
  for (const cluster::Member& peer : cluster::other_members(membership_)) {
    if (now >= next_check_at_[peer.id] && environment_.peers->active_since(peer.id)) ask_for_hash(peer);
  }
}

// Once for each damage.
bool SelfRepair::wants_values() const {
  return is_confirmed_ && config_.self_repair && !divergence_.holds() && !is_rewriting_ && !damaged_value_.key.empty() &&
         tried_damage_ != store_damage();
}

void SelfRepair::rewrite_values() {
  const auto count = std::make_shared<datadir::RewrittenValues>();
  tried_damage_ = store_damage();
  is_rewriting_ = true;
  const auto rewrite = [count, &disk = environment_.files, &store = *parts_.store, row = damaged_value_.row,
                        &config = config_] {
    *count = datadir::rewrite_values(store, disk, config, row, kRewrittenRangeBytes);
  };
  environment_.engine_writer().submit(rewrite, [this, count] {
    is_rewriting_ = false;
    if (is_ending_ || count->written == 0) return;
    is_confirmed_ = false;  // until the check fails again
    on_file_replaced("repaired the store", {base::Code::kDataLoss, tried_damage_}, datadir::kExportSource);
  });
}

// A member with a damaged log would not come back.
bool SelfRepair::wants_source() const {
  return is_confirmed_ && !is_rewriting_ && !divergence_.holds() && repair_cause() && log_damage_.empty() &&
         parts_.has_room_for_copy();
}

void SelfRepair::check_database(const std::shared_ptr<DatabaseCheck>& check, base::Instant began) {
  const auto is_usable = std::make_shared<bool>(true);
  const auto step = [check, is_usable, &disk = environment_.files, &config = config_] {
    *is_usable = check->step().ok() && (!check->done() || (check->file_bytes() > 0 && log_reaches_database(disk, config)));
  };
  scrub_worker(environment_).submit(step, [this, check, is_usable, began] {
    if (is_ending_) return;
    if (*is_usable && !check->done()) return check_database(check, began);
    on_source_checked(membership_.self(), began, *is_usable);
  });
}

// Go etcd and earlier releases have this page too. A peer that does not know of its own damage finds it here.
void SelfRepair::ask_for_hash(const cluster::Member& peer) {
  next_check_at_[peer.id] = base::Instant::max();
  const auto on_answer = [this, id = peer.id, sent = clock_.now(),
                          revision = parts_.keys.current_revision()](const base::Result<HashAnswer>& hash) {
    if (!is_ending_) on_source_checked(id, sent, hash.ok() && hash->current_revision >= revision);
  };
  const base::Duration timeout = kDonorHashTimeout + base::read_time_max(parts_.keys.row_bytes());
  fetch_hash(*environment_.members, membership_.cluster_id(), peer, 0, timeout, on_answer);
}

void SelfRepair::on_source_checked(base::NodeId id, base::Instant began, bool is_sound) {
  next_check_at_[id] = clock_.now() + std::clamp(kDonorPauseFactor * (clock_.now() - began), kDonorPauseMin, kDonorPauseMax);
  if (is_sound && wants_source()) return restart(/*needs_peer=*/id != membership_.self());
  tick(clock_.now());
}

void SelfRepair::restart(bool needs_peer) {
  is_ending_ = true;
  datadir::StoreFinding cause = repair_cause().value_or(datadir::StoreFinding());
  cause.needs_peer = needs_peer;
  environment_.loop.post([this, cause] { restart_(cause); });
}

// --- other files ---

void SelfRepair::on_file_replaced(std::string_view message, const base::Status& damage, const char* source) {
  const std::string cause = datadir::cause_of(damage);
  const int64_t unix_ms = environment_.loop.clock().unix_ns() / 1'000'000;
  past_.add({unix_ms, 0, cause, source});
  environment_.metrics.repairs.set_total(past_.total);
  base::log::warn(message, {{"local-member-id", base::hex(membership_.self().value())}, {"cause", cause}, {"source", source}});
  if (const size_t count = past_.count_within(std::chrono::hours(24), unix_ms); count > 1) {
    base::log::warn("the files need repeated repairs; check this member's disk and memory", {{"repairs-in-last-day", count}});
  }
  environment_.helper.submit(
      [&disk = environment_.files, dir = config_.member_dir(), past = past_] {
        const base::Status saved = datadir::save_past_repairs(disk, dir, past);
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
  if (!outcome.store.ok()) on_damage(outcome.store, storage::Evidence::kFailedRead);
  if (!outcome.database.ok() && parts_.rewrite_database())
    on_file_replaced("replacing the damaged database file", outcome.database);
  if (!outcome.index.ok()) parts_.rebuild_index(outcome.index_file, outcome.index);
  if (!outcome.snap.ok()) replace_snap_file(outcome);
  if (outcome.log.cause() == base::Cause::kIoError && clock_.now() < check_log_again_at_) {
    check_log_again_at_ = std::min(check_log_again_at_, clock_.now() + storage::kIoErrorPatience);
    return;
  }
  check_log_again_at_ = base::Instant::max();
  log_damage_ = datadir::cause_of(outcome.log);
  if (outcome.log.ok()) return;
  // The member keeps running: it still knows all that it acknowledged, and a restart could cost the cluster its quorum.
  const std::string wal_dir = config_.effective_wal_dir();
  const base::Result<uint64_t> room = environment_.files.free_bytes(wal_dir);
  const bool has_room = room.ok() && *room >= storage::kWalShortDiskSegments * datadir::wal_options(config_).segment_bytes;
  // A log that is gone as a whole was deleted, and is the operator's.
  const base::Result<bool> has_log = storage::Wal::exists(environment_.files, wal_dir);
  // A failed write of the log is fatal, so the folder for the old segments shows first that files can be created.
  if (!config_.self_repair || !has_room || !has_log.ok() || !*has_log ||
      !io::make_dirs(environment_.files, io::join(wal_dir, storage::kWalDamagedName)).ok()) {
    return base::log::error("the log is damaged; this member may be unable to restart", {{"error", outcome.log}});
  }
  parts_.restart_wal([this, damage = outcome.log] {
    log_damage_.clear();
    on_file_replaced("repaired the log", damage);
  });
}

}  // namespace member
