#include "member/maintenance/database_mirror.h"

#include <algorithm>
#include <utility>

#include "base/brief_log.h"
#include "base/log.h"
#include "member/engine_commits.h"
#include "member/errors.h"

namespace member {
namespace {

// Under steady writes. With the commit of a sole voter, which waits 0.1 s, and the syncs, the file is at most 2 s old.
constexpr base::Duration kPublishPause = std::chrono::milliseconds(1500);
// So many commits are published at once after a quiet time, so that a copy which follows a few writes has them.
constexpr int kPublishBurst = 20;
// An idle member looks whether the file is still there, and tries to write one that is missing.
constexpr base::Duration kFileCheckPause = std::chrono::seconds(5);
// A rewrite that keeps failing gets at most this fraction of the time.
constexpr int kFailedRewriteDivisor = 10;
constexpr uint64_t kRewriteStepBytes = 2u << 20;
constexpr base::Duration kRewritePauseMin = std::chrono::milliseconds(1), kRewritePauseMax = std::chrono::milliseconds(20);
constexpr uint64_t kGarbageBytesMin = 1u << 20;

base::Duration publish_pause(const cluster::Config& config) {
  return config.db_file_interval > base::Duration(0) ? std::min(kPublishPause, config.db_file_interval / 2) : kPublishPause;
}

}  // namespace

bool has_too_much_garbage(uint64_t file_bytes, uint64_t live_bytes, uint64_t quota_bytes) {
  // A new file is up to a seventh larger than its rows, and must not count as garbage itself.
  const uint64_t garbage_max = std::clamp(quota_bytes - std::min(quota_bytes, live_bytes), live_bytes / 4, live_bytes);
  return file_bytes > live_bytes + garbage_max + kGarbageBytesMin;
}

DatabaseMirror::DatabaseMirror(Parts parts)
    : parts_(std::move(parts)), pause_(publish_pause(parts_.config)), pacer_(kRewritePauseMin, kRewritePauseMax) {}

void DatabaseMirror::open(bool is_imported) {
  io::Disk& disk = parts_.environment.files;
  const datadir::ExportMode mode = datadir::export_mode(parts_.config);
  is_rotted_ = !datadir::MemberDatabase(disk, parts_.config.member_dir()).settle(parts_.engine, mode, is_imported).ok();
  if (mode == datadir::ExportMode::kOff) return;
  keeper_ = std::make_unique<datadir::DatabaseKeeper>(disk, parts_.config.member_dir(), mode, parts_.engine);
  parts_.has_diverged() ? keeper_->remove(errors::diverged()) : keeper_->open(live_bytes());
  if (is_rotted_ && keeper_->state().has_file) {
    // If this fails, the file stays and is followed, because its sound values may have to repair the store.
    keeper_->begin_rewrite(live_bytes());
    keeper_->step_rewrite(UINT64_MAX);
    is_rotted_ = !keeper_->state().error.ok();
  }
  published_ = parts_.commits.durable_index();
  check_at_ = now() + kFileCheckPause;
  on_state(keeper_->state());
}

void DatabaseMirror::stop() {
  is_stopped_ = true;
  parts_.environment.loop.cancel(timer_);
  for (const Done& done : std::exchange(erasers_, {})) done(errors::stopped());
}

// --- events and questions ---

void DatabaseMirror::on_committed(base::Index index, base::Term term) {
  if (keeper_ == nullptr) return parts_.on_durable(index, term);
  unpublished_ = {index, term};
  schedule();
}

void DatabaseMirror::on_installed() {
  if (keeper_ == nullptr) return;
  unpublished_.reset();
  is_rotted_ = false;
  for (const Done& done : std::exchange(erasers_, {})) done(errors::leader_changed());
  submit([this, bytes = live_bytes()] { keeper_->open(bytes); },
         [this, index = parts_.commits.durable_index()] { published_ = index; });
}

bool DatabaseMirror::on_damaged() {
  if (!state_.has_file || std::exchange(is_rotted_, true)) return false;
  schedule();
  return true;
}

void DatabaseMirror::on_released() {
  check_at_ = now();
  schedule();
}

bool DatabaseMirror::may_erase(base::Index index) {
  if (keeper_ == nullptr || index <= std::min(published_, rewrite_from_.value_or(published_))) return true;
  wanted_ = index;
  parts_.commits.schedule();
  schedule();
  return false;
}

bool DatabaseMirror::awaits_commit() const { return wanted_ > parts_.commits.durable_index(); }

bool DatabaseMirror::is_awaited() const { return wanted_ > published_ || parts_.is_snapshot_due(); }

void DatabaseMirror::erase_dropped_rows(Done done) {
  if (is_stopped_) return done(errors::stopped());
  if (keeper_ == nullptr || parts_.has_diverged()) return done({});
  if (parts_.consensus.installing()) return done(errors::leader_changed());
  erasers_.push_back(std::move(done));
  begin_rewrite(/*is_erasing=*/true);
}

// --- scheduling ---

void DatabaseMirror::schedule() {
  if (keeper_ == nullptr || is_stopped_ || parts_.consensus.installing()) return;
  if (parts_.has_diverged() && (state_.has_file || rewrite_from_))
    return submit([this] { keeper_->remove(errors::diverged()); });
  if (jobs_ > 0) return;
  if (!parts_.is_compacting()) consider_rewrite();
  const base::Instant now = this->now();
  const base::Instant publish_at = !unpublished_ ? check_at_ : is_awaited() || !state_.has_file ? now : publish_at_;
  const bool is_rewrite_awaited = !erasers_.empty() || wanted_ > rewrite_from_;
  const base::Instant step_at = !rewrite_from_ ? base::Instant::max() : is_rewrite_awaited ? now : step_at_;
  if (publish_at <= now) publish();
  // A step that waited for the publication would come after two commits, and hold up the writes twice as long.
  if (step_at <= now || (rewrite_from_ && publish_at <= now)) step_rewrite();
  if (jobs_ > 0) return;
  parts_.environment.loop.cancel(timer_);
  timer_ = parts_.environment.loop.at(std::min(publish_at, step_at), [this] { schedule(); });
}

void DatabaseMirror::submit(std::function<void()> work, std::function<void()> done) {
  ++jobs_;
  const auto state = std::make_shared<datadir::DatabaseKeeper::State>();
  parts_.environment.engine_writer().submit(
      [this, state, work = std::move(work)] {
        work();
        *state = keeper_->state();
      },
      [this, state, done = std::move(done)] {
        --jobs_;
        if (is_stopped_) return;
        if (done != nullptr) done();
        if (jobs_ > 0) return;
        on_state(std::move(*state));
        schedule();
      });
}

void DatabaseMirror::on_state(datadir::DatabaseKeeper::State state) {
  const bool is_lost = state_.has_file && !state.has_file, has_rewrite_ended = rewrite_from_ && !state.is_rewriting;
  state_ = std::move(state);
  const bool was_changed_by_tool = state_.error.code() == base::Code::kAborted && !state_.has_old_file;
  if (is_lost && !was_changed_by_tool) retry_at_ = now() + kFileCheckPause;
  if (has_rewrite_ended) {
    rewrite_from_.reset();
    is_rotted_ = is_rotted_ && !state_.error.ok();
    if (!state_.error.ok()) retry_at_ = now() + std::max(kFileCheckPause, (now() - rewrite_began_) * kFailedRewriteDivisor);
    if (!state_.error.ok() && state_.has_file) base::log::warn("cannot rewrite the database file", {{"error", state_.error}});
  }
  // The last reason stays while the next attempt runs.
  const std::string path = parts_.config.paths().database();
  const bool was_reported = !parts_.health.db_file_status().ok();
  const bool is_sound = state_.has_file && (!is_rotted_ || (state_.error.ok() && !was_reported));
  if (is_sound && was_reported) base::log::notice_end(path, "the database file is current again");
  if (!is_sound && !state_.error.ok() && !was_reported) {
    base::log::error("cannot keep the database file current",
                     {{"path", path}, {"error", state_.error}, base::log::begins(path)});
  }
  if (is_sound || !state_.error.ok()) parts_.health.set_db_file_status(is_sound ? base::Status() : state_.error);
  if (!has_rewrite_ended) return;
  const bool is_erased =
      state_.error.ok() || (!state_.has_file && !state_.has_old_file && state_.error.code() == base::Code::kResourceExhausted);
  for (const Done& done : std::exchange(erasers_, {}))
    done(is_erased ? base::Status() : state_.error.with_context("cannot rewrite " + path));
}

void DatabaseMirror::publish() {
  check_at_ = now() + kFileCheckPause;
  if (unpublished_ && publish_at_ <= now()) publish_at_ = std::max(publish_at_, now() - kPublishBurst * pause_) + pause_;
  submit([this] { keeper_->publish(); },
         [this, position = std::exchange(unpublished_, std::nullopt)] {
           if (!position || parts_.consensus.installing()) return;
           published_ = position->index;
           parts_.on_durable(position->index, position->term);
         });
}

// --- rewriting the file ---

void DatabaseMirror::consider_rewrite() {
  const auto may_begin = [this] {
    return !is_stopped_ && !rewrite_from_ && !parts_.consensus.installing() && !parts_.has_diverged() &&
           !parts_.is_defragmenting();
  };
  const auto is_due = [this] {
    const int64_t quota = parts_.config.quota_backend_bytes;
    const auto quota_bytes = static_cast<uint64_t>(quota == 0 ? cluster::kQuotaBytesDefault : quota);
    // On a short disk, more garbage would take the room that the rewrite needs.
    return !state_.has_file || is_rotted_ ||
           has_too_much_garbage(state_.file_bytes, live_bytes(), state_.is_disk_short ? 0 : quota_bytes);
  };
  if (keeper_ == nullptr || awaits_compaction_ || now() < retry_at_ || !may_begin() || !is_due()) return;
  // The live bytes fall before a compaction has erased its rows, which the new file would copy.
  awaits_compaction_ = true;
  parts_.when_compacted([this, may_begin, is_due](const base::Status& compacted) {
    awaits_compaction_ = false;
    if (!compacted.ok()) retry_at_ = now() + kFileCheckPause;
    if (compacted.ok() && may_begin() && is_due()) begin_rewrite(/*is_erasing=*/false);
  });
}

void DatabaseMirror::begin_rewrite(bool is_erasing) {
  // An erasing one may continue the one that runs.
  if (!rewrite_from_) rewrite_from_ = parts_.commits.durable_index();
  rewrite_began_ = now();
  submit([this, is_erasing, bytes = live_bytes()] {
    is_erasing ? keeper_->begin_erasing_rewrite(bytes) : keeper_->begin_rewrite(bytes);
  });
}

void DatabaseMirror::step_rewrite() {
  pacer_.begin_step(now());
  // The helper thread closes the replaced file, unless a defragmentation waits for its space.
  const auto old = std::make_shared<std::unique_ptr<io::File>>();
  submit(
      [this, old, is_erasing = !erasers_.empty()] {
        *old = keeper_->step_rewrite(kRewriteStepBytes);
        if (is_erasing) old->reset();
      },
      [this, old] {
        step_at_ = now() + pacer_.end_step(now(), parts_.consensus.applied_index().value());
        if (*old != nullptr) parts_.environment.helper.submit([old] { old->reset(); }, [] {});
      });
}

}  // namespace member
