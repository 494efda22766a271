#include "backup/live/scheduler.h"

#include <algorithm>

#include "base/bytes.h"
#include "base/log.h"

namespace backup {
namespace {

using base::Code;
using base::Index;
using base::Result;
using base::Status;

constexpr auto kFlushPoll = std::chrono::milliseconds(5);
// A stopping leader first hands over and drains its clients. For this long, it still finishes the work of its former roles.
constexpr auto kFormerRoleTime = std::chrono::seconds(5);
constexpr auto kRepairPauseResetAfter = std::chrono::minutes(2);  // beyond the pause

}  // namespace

BackupScheduler::BackupScheduler(std::unique_ptr<LocalMember> member, Workers workers, const Setup& setup)
    : member_(std::move(member)),
      workers_(std::move(workers)),
      registry_(setup.registry),
      election_timeout_(setup.election_timeout),
      healthy_(
          registry_, "etcd_server_backup_healthy",
          "Whether a restore with this member's backup URL and keys would give the cluster's current data (1) or not (0)."),
      is_writer_(registry_, "etcd_server_backup_writer", "Whether this member writes the backup (1) or not (0)."),
      behind_(
          registry_, "etcd_server_backup_behind_seconds",
          "Age of the oldest write that is not in the backup, or for how long it has not been restorable; 0 if it has all."),
      newest_write_(registry_, "etcd_server_backup_newest_write_timestamp_seconds",
                    "When the newest write in the backup was applied."),
      last_check_(registry_, "etcd_server_backup_last_check_timestamp_seconds",
                  "When this member last read the backup back and found it restorable."),
      rewound_(registry_, "etcd_server_backup_rewound",
               "Whether the cluster is behind its backup, because it started over without being restored (1) or not (0)."),
      failures_(registry_, "etcd_server_backup_failures_total", "Failed writes to the backup storage, and damage found in it."),
      marks_(*member_, setup.disk, setup.helper, setup.mark_file),
      role_(*member_, workers_.chunks->key_id() != 0),
      writer_(*member_, *workers_.chunks, marks_, {&setup.disk, setup.wal_dir}, setup.chunk_memory_bytes, failures_,
              [this] {
                update_reach();
                copy_if_due();
              }),
      copies_(*member_, *workers_.bulk),
      housekeeper_(*member_, *workers_.bulk, setup.keep, [this] { audits_.invalidate(); }),
      audits_(*member_, *workers_.audit,
              [this](const AuditRequest& request, const AuditResult& result) { on_audit(request, result); }) {
  member_->attach(this);
}

void BackupScheduler::start() {
  registry_.before_expose([this] { refresh_metrics(); });
  starting_until_ = member_->now() + kStartingTimeMax;
  had_leader_at_ = member_->now();
  marks_.load();
  // A kill may have left an unfinished full copy, which is as large as the store.
  workers_.bulk->submit([](Archive& archive) { (void)archive.store().remove_unfinished(); }, [] {});
  tick();
}

void BackupScheduler::tick() {
  timer_ = member_->loop().after(kMarkInterval, [this] { tick(); });
  marks_.check_connectivity();
  marks_.record();
  marks_.save();
  housekeeper_.watch_clock();
  record_leadership();
  update_reach();
  marks_.trim(reach_, writer_.position() == nullptr);
  member_->keep_wal_after(reach_);
  update_role();
  if (is_writing_) {
    wrote_at_ = member_->now();
    writer_.step();
    copy_if_due();
    if (const Position* position = writer_.position(); position != nullptr && position->copy) {
      housekeeper_.merge_if_due(position->last);
    }
  }
  audit_if_due();
  log_rewind();
  log_lag();
}

// A member that has just started knows no reach, so its WAL keeps everything until it learns one.
void BackupScheduler::update_reach() {
  const Position* position = writer_.position();
  if (position == nullptr) return;
  reach_ = position->last.last;
  if (position->copy) newest_write_ms_ = position->last.unix_ms;
  if (timeline_ == position->last.timeline) return;
  timeline_ = position->last.timeline;
  housekeeper_.cancel_merge();
  audits_.invalidate();
  next_copy_ = {};
}

void BackupScheduler::update_role() {
  Announcement own;
  own.reach = reach_;
  own.key_id = workers_.chunks->key_id();
  own.timeline = timeline_;
  own.newest_write_ms = newest_write_ms_;
  if (is_writing_) own.error = problem();
  role_.update(std::move(own));
  if (role_.is_writer() == is_writing_) return;
  is_writing_ = !is_writing_;
  if (is_writing_) return base::log::info("this member writes the backup now");
  base::log::info("this member no longer writes the backup", {base::log::ends(kWriteState), base::log::ends(kCopyState)});
  writer_.release();
  copies_.cancel();
  housekeeper_.cancel_merge();
  timeline_.reset();
  conflicting_timeline_ = {};
}

// A leader that was cut off notices within two election timeouts. Until then, another leader may commit entries.
void BackupScheduler::record_leadership() {
  const LocalMemberState state = member_->state();
  if (state.leader != base::kNoNode) had_leader_at_ = member_->now();
  if (!state.leads) return;
  const int64_t uncertainty_ms = state.alone ? 0 : 2 * to_ms(election_timeout_);
  last_leadership_ = Leadership{member_->now(), unix_ms(member_->loop().clock()) - uncertainty_ms, state.committed};
}

Result<std::string> BackupScheduler::answer(std::string_view message) {
  if (const std::optional<Announcement> announcement = parse_announcement(message)) {
    const Announcement* before = role_.other_writer();
    const bool needs_audit = before == nullptr || before->timeline != announcement->timeline || !before->error.empty();
    if (!stopping_ && role_.receive(*announcement)) {
      reach_ = std::max(reach_, announcement->reach);
      newest_write_ms_ = std::max(newest_write_ms_, announcement->newest_write_ms);
      if (needs_audit && announcement->error.empty()) audits_.invalidate();
    }
    return announcement_reply(workers_.chunks->key_id() != 0);
  }
  const std::optional<CopyOrder> order = parse_copy_order(message);
  if (!order) return Status(Code::kInvalidArgument, "not a backup message that this member understands");
  return to_json(stopping_ ? CopyReply{"it is stopping", 0, Index(0)} : copies_.handle_order(*order));
}

// --- full copies ---

void BackupScheduler::copy_if_due() {
  const Position* position = writer_.position();
  if (position == nullptr) return;
  const TimelineId timeline = position->last.timeline;
  if (copies_.order() != nullptr && copies_.order()->timeline != timeline) copies_.cancel();
  if (copies_.order() != nullptr || member_->now() < next_copy_) return;
  if (const std::optional<CopyInfo>& copy = position->copy) {
    // A copy from the future was made by a wrong clock, and its age is unknown.
    const bool is_old = std::abs(unix_ms(member_->loop().clock()) - copy->unix_ms) > to_ms(kCopyInterval);
    const bool is_outgrown = position->bytes_since_copy > std::max(kBytesBetweenCopiesMin, copy->bytes);
    if (position->last.last <= copy->index || (!is_old && !is_outgrown)) return;
  }
  const CopyOrder order{member_->cluster_id(), timeline, position->copy ? position->copy->index : Index(0), position->last.last,
                        workers_.chunks->key_id()};
  copies_.begin(order, copies_locally_, [this, timeline](const Result<CopyInfo>& copy) { finish_copy(timeline, copy); });
}

void BackupScheduler::finish_copy(const TimelineId& timeline, const Result<CopyInfo>& copy) {
  const Position* position = writer_.position();
  const bool is_current = position != nullptr && position->last.timeline == timeline;
  const bool is_first = is_current && !position->copy;
  copy_failure_ = copy.status();
  next_copy_ = member_->now() + (is_first ? kFirstCopyRetry : kCopyRetry);
  if (!copy.ok()) {
    failures_.add();
    base::log::warn("cannot write a full copy of the backup; retrying",
                    {{"error", copy.status()}, base::log::begins(kCopyState)});
    if (is_first && is_unreadable(copy.status()) && member_->now() >= next_repair_) restart_timeline(copy.status());
    return;
  }
  base::log::info("the backup has a new full copy", {{"timeline", timeline_text(timeline)},
                                                     {"index", copy->index.value()},
                                                     {"bytes", copy->bytes},
                                                     base::log::ends(kCopyState)});
  next_copy_ = {};
  if (!is_current) return;
  // By this member's clock: that of the member which wrote it may be far off, and each new copy would be due at once.
  writer_.set_copy(CopyInfo{copy->index, unix_ms(member_->loop().clock()), copy->bytes});
  verified_copy_ = copy->index;
  copies_locally_ = false;
  audits_.invalidate();
  if (!stopping_) housekeeper_.prune();
}

// --- audits and repairs ---

void BackupScheduler::audit_if_due() {
  AuditRequest request;
  request.cluster_id = member_->cluster_id();
  if (const Position* position = writer_.position()) {
    if (!position->copy) return;  // problem() reports that
    request.timeline = position->last.timeline;
    request.reach = position->last.last;
    request.copy = position->copy->index;
    request.verified_copy = verified_copy_;
    request.reads_contents = true;
  } else if (const Announcement* writer = role_.other_writer()) {
    request.timeline = writer->timeline;
    request.reach = writer->error.empty() ? writer->reach : Index(0);
  } else {
    request.reach = reach_;
  }
  audits_.step(request);
}

void BackupScheduler::on_audit(const AuditRequest& request, const AuditResult& result) {
  restorable_.Clear();
  if (stopping_ || !result.failure.ok()) return;
  restorable_.mutable_plain_folders()->Assign(result.plain_folders.begin(), result.plain_folders.end());
  if (result.damage.ok()) {
    restorable_.set_restorable_from_revision(result.span.first_revision);
    restorable_.set_restorable_from_unix_ms(result.span.start_ms);
    restorable_.set_restorable_to_revision(result.end.revision);
    restorable_.set_restorable_to_unix_ms(result.end.unix_ms);
  }
  // Unless a writer has named the timeline, it may be one from before a restore.
  if (request.timeline.has_value() && result.span.has_copy) {
    audited_rewind_ = result.rewind;
    writer_.forget_rewind();
  }
  const Position* position = writer_.position();
  if (position == nullptr) {
    // The reach is also what this member finds, but only in its own history. Unless a writer has named the timeline, the audit
    // has read the newest one, which may be from before a restore.
    if (result.damage.ok() && (request.timeline.has_value() || member_->log().term(result.end.last) == result.end.last_term)) {
      if (!is_writing_) reach_ = std::max(reach_, result.end.last);
      newest_write_ms_ = std::max(newest_write_ms_, result.end.unix_ms);
    }
    return;
  }
  if (!request.reads_contents || request.timeline != position->last.timeline) return;
  if (result.conflicting_timeline) {
    // A newer timeline may be this cluster's own, started by another member. Reading the end again settles that.
    const bool is_new = !conflicting_timeline_.is_watching(result.conflicting_timeline->id);
    if (conflicting_timeline_.observe(*result.conflicting_timeline, member_->loop().clock())) {
      return restart_timeline(Status(Code::kFailedPrecondition, "another cluster had written to this URL, and has stopped"));
    }
    if (is_new && result.conflicting_timeline->id > position->last.timeline) return writer_.drop_position();
  } else if (!result.damage.ok()) {
    repair(result);
  } else if (result.last_chunk_entry > position->last.last && !writer_.is_busy()) {
    writer_.drop_position();  // another member has appended
  } else if (result.span.has_plain_files && workers_.chunks->key_id() != 0 && member_->now() >= next_repair_) {
    // A new timeline needs none of the plain files, so they can go. Unlike a mere copy, it also works without a new write.
    restart_timeline(Status(Code::kFailedPrecondition, "it has unencrypted files, and this member has a --backup-key-file"));
  }
}

// A new full copy makes all earlier files unnecessary. This member writes it, because it is known to be past the damage.
void BackupScheduler::repair(const AuditResult& result) {
  if (member_->now() < next_repair_) return;
  failures_.add();
  copies_locally_ = true;
  // A copy of the same entry would have the name of the existing one.
  if (!result.is_tail_sound || result.newest_copy >= member_->state().applied) return restart_timeline(result.damage);
  base::log::warn("repairing the backup with a new full copy", {{"error", result.damage}, base::log::begins(kCopyState)});
  pause_repairs();
  copies_.cancel();
  writer_.set_copy(std::nullopt);
  next_copy_ = {};
}

void BackupScheduler::restart_timeline(const Status& reason) {
  pause_repairs();
  copies_.cancel();
  conflicting_timeline_ = {};
  timeline_.reset();
  writer_.restart_timeline(reason);
}

void BackupScheduler::pause_repairs() {
  if (member_->now() > next_repair_ + kRepairPauseResetAfter) repair_pause_ = kRepairPauseMin;
  next_repair_ = member_->now() + repair_pause_;
  repair_pause_ = std::min<base::Duration>(2 * repair_pause_, kRepairPauseMax);
}

// --- health ---

// Why a restore would fail or give other data, apart from lag; empty if it would not.
std::string BackupScheduler::problem() const {
  const Position* position = writer_.position();
  if (role_.lacks_key()) return "other members encrypt the backup, and this member has no --backup-key-file";
  if (position == nullptr && !writer_.failure().ok()) return std::string(writer_.failure().text());
  if (position != nullptr && !position->copy) {
    return "the backup has no full copy yet" + (copy_failure_.ok() ? "" : ": " + std::string(copy_failure_.text()));
  }
  if (const Announcement* writer = role_.other_writer(); writer != nullptr && !writer->error.empty()) {
    return "member " + base::hex(writer->writer.value()) + " writes the backup and reports: " + writer->error;
  }
  if (const Status verdict = audits_.verdict(); !verdict.ok()) return std::string(verdict.text());
  // A sound backup may still be that of another history, as after a restore.
  if (reach_ == Index(0)) return "no member has confirmed yet that the backup at this URL has this cluster's data";
  if (member_->now() < had_leader_at_ + kBehindLimit) return "";
  return "this member has no leader, so it cannot tell whether the cluster has writes that the backup lacks";
}

browsepb::BackupState BackupScheduler::health() {
  marks_.record();
  update_reach();
  std::string error = problem();
  int64_t behind_ms = marks_.age_ms_after(reach_);
  if (error.empty()) {
    problem_since_.reset();
  } else {
    if (!problem_since_) problem_since_ = member_->now() - std::chrono::milliseconds(behind_ms);
    behind_ms = std::max({behind_ms, to_ms(member_->now() - *problem_since_), int64_t{1}});
  }
  if (error.empty() && behind_ms >= to_ms(kBehindLimit)) {
    error = "recent writes are not in the backup: ";
    error += !writer_.failure().ok() ? writer_.failure().text()
             : is_writing_           ? "the storage is slow or does not answer"
                                     : "its writer is behind or gone";
  }
  browsepb::BackupState state = restorable_;
  if (const std::optional<Rewind>& found = rewind()) {
    state.set_rewound(true);
    error = rewind_text(*found) + (error.empty() ? "" : "; also, " + error);
  }
  state.set_behind_ms(behind_ms);
  state.set_error(error);
  if (error.empty() || failures_.value() > 0 || state.rewound()) starting_until_ = {};
  state.set_starting(member_->now() < starting_until_);
  if (newest_write_ms_ != 0) state.set_newest_age_ms(std::max<int64_t>(unix_ms(member_->loop().clock()) - newest_write_ms_, 0));
  return state;
}

void BackupScheduler::refresh_metrics() {
  const auto seconds = [](int64_t ms) { return static_cast<double>(ms) / 1000; };
  const browsepb::BackupState now = health();
  healthy_.set(now.error().empty() ? 1 : 0);
  rewound_.set(now.rewound() ? 1 : 0);
  is_writer_.set(is_writing_ ? 1 : 0);
  behind_.set(seconds(now.behind_ms()));
  newest_write_.set(seconds(newest_write_ms_));
  last_check_.set(seconds(audits_.passed_at_ms()));
}

void BackupScheduler::log_rewind() {
  const std::optional<Rewind>& found = rewind();
  if (std::exchange(is_rewind_logged_, found.has_value()) == found.has_value()) return;
  if (!found) return base::log::info("the cluster is no longer behind its backup", {base::log::shown()});
  base::log::error("the cluster has lost data that its backup has; nothing is pruned",
                   {{"error", rewind_text(*found)}, base::log::shown()});
}

// Logs at kBehindLimit, and again each time the lag has doubled.
void BackupScheduler::log_lag() {
  const browsepb::BackupState now = health();
  if (now.behind_ms() >= log_lag_at_ms_) {
    while (log_lag_at_ms_ <= now.behind_ms()) log_lag_at_ms_ *= 2;
    base::log::error(
        "the backup is behind: losing the cluster now would lose data",
        {{"behind", base::log::duration_text(now.behind_ms() * kNsPerMs)}, {"error", now.error()}, base::log::shown()});
  } else if (now.error().empty() && log_lag_at_ms_ > to_ms(kBehindLimit)) {
    log_lag_at_ms_ = to_ms(kBehindLimit);
    base::log::info("the backup is up to date again", {base::log::shown()});
  }
}

// --- stopping ---

// When all members stop at once, the one that acknowledged the last write may be neither the leader nor the writer. So every
// member flushes what it has applied; TimelineWriter's fencing makes that safe.
void BackupScheduler::stop(std::function<void()> done) {
  const base::Instant now = member_->now();
  stopping_ = true;
  on_stopped_ = std::move(done);
  member_->loop().cancel(timer_);
  record_leadership();
  if (last_leadership_ && now > last_leadership_->seen_at + kFormerRoleTime) last_leadership_.reset();
  marks_.record();
  flush_target_ = member_->state().applied;
  flush_deadline_ = now + kFlushTimeMax;
  finishes_copy_ = wrote_at_ && now <= *wrote_at_ + kFormerRoleTime;
  housekeeper_.cancel_merge();
  // Only the first full copy is worth waiting for, and the other members can no longer be reached.
  const CopyOrder* order = copies_.order();
  if (order == nullptr || order->after != Index(0) || copies_.is_remote()) copies_.cancel_all();
  copies_locally_ = true;
  next_copy_ = {};
  writer_.begin_flush(finishes_copy_);
  flush();
}

bool BackupScheduler::is_flushed() const {
  if (role_.lacks_key() || writer_.has_given_up()) return true;
  if (reach_ < flush_target_) return false;
  const Position* position = writer_.position();
  if (position == nullptr) return !finishes_copy_ && !last_leadership_;
  return position->copy || !finishes_copy_ || member_->now() < next_copy_;  // the last: the copy has failed
}

void BackupScheduler::flush() {
  update_reach();
  if (member_->now() >= flush_deadline_) return finish_stop();
  if (!is_flushed()) {
    marks_.record();
    writer_.step();
    const Position* position = writer_.position();
    if (finishes_copy_ && position != nullptr && !position->copy) copy_if_due();
  } else if (!writer_.is_busy()) {
    const std::optional<Leadership> leadership = std::exchange(last_leadership_, std::nullopt);
    if (leadership && writer_.position() != nullptr && reach_ >= leadership->committed)
      writer_.write_last_heartbeat(leadership->unix_ms);
    if (!is_stuck()) return finish_stop();
  }
  member_->loop().after(kFlushPoll, [this] { flush(); });
}

void BackupScheduler::finish_stop() {
  if (reach_ < flush_target_ && !writer_.is_overtaken()) {
    base::log::warn("stopping before the newest writes are in the backup; another member or the next start adds them",
                    {{"backup-index", reach_.value()}, {"applied-index", flush_target_.value()}, {"error", writer_.failure()}});
  }
  writer_.release();
  if (copies_.order() != nullptr) copies_.cancel_all();
  workers_.chunks->abort();
  workers_.bulk->abort();
  workers_.audit->abort();
  member_->attach(nullptr);
  std::exchange(on_stopped_, nullptr)();
}

}  // namespace backup
