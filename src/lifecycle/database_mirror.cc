#include "lifecycle/database_mirror.h"

#include <algorithm>
#include <filesystem>
#include <utility>

#include "base/brief_log.h"
#include "base/log.h"
#include "lifecycle/export_limits.h"
#include "member/maintenance/database_export.h"
#include "storage/bolt/seal.h"

namespace lifecycle {
namespace {

constexpr base::Duration kCopyRetryPause = std::chrono::milliseconds(100), kAwaitedCommitPause = std::chrono::milliseconds(2);
constexpr base::Duration kCopyStepPauseMax = std::chrono::milliseconds(20);
// The first copy of a large store must not keep clients waiting.
constexpr base::Duration kFirstCopyPatience = std::chrono::seconds(2);
// A sync of the log may have to wait for this much.
constexpr uint64_t kCopySyncBytes = 4u << 20;

// A member that restarts often must still renew the file, and no more often than one that runs.
base::Duration age_of_file(const std::string& path) {
  std::error_code error;
  const std::filesystem::file_time_type written = std::filesystem::last_write_time(path, error);
  return error ? base::Duration(0) : std::max<base::Duration>(std::filesystem::file_time_type::clock::now() - written, {});
}

}  // namespace

// The helper thread owns it during a step.
struct DatabaseMirror::Job {
  io::Disk& disk;
  datadir::MemberDatabase database;
  std::shared_ptr<member::DatabaseExport> source;
  base::Index index;
  base::Instant began;
  datadir::DatabaseFile target = database.replacement();
  std::unique_ptr<io::File> file;
  storage::bolt::Seal seal;
  uint64_t offset = 0, synced = 0;
  base::Status status;

  base::Status open() {
    base::Result<std::unique_ptr<io::File>> opened = disk.open(target.unfinished, io::OpenMode::kTruncate);
    if (opened.ok()) file = std::move(*opened);
    return opened.status();
  }

  base::Status step() {
    source->step();
    if (!source->status().ok() || !source->measured()) return source->status();
    // Clients write meanwhile, so the room is checked again after each sync.
    const uint64_t size = source->size();
    base::Status done = offset == synced ? database.check_room(size, size - std::min(size, offset)) : base::Status();
    if (done.ok() && file == nullptr) done = open();
    if (done.ok()) done = file->write_at(offset, source->buffer());
    seal.add(source->buffer());
    offset += source->buffer().size();
    source->buffer().clear();
    if (done.ok() && !source->more()) done = seal.write(*file);
    if (!done.ok() || (source->more() && offset - synced < kCopySyncBytes)) return done;
    synced = offset;
    done = file->sync();
    return !done.ok() || source->more() ? done : datadir::put_in_place(disk, target);
  }
};

DatabaseMirror::DatabaseMirror(Parts parts)
    : parts_(std::move(parts)),
      database_(parts_.environment.files, parts_.config.member_dir()),
      is_automatic_(datadir::export_mode(parts_.config) == datadir::ExportMode::kAutomatic),
      was_new_(parts_.is_new()),
      first_revision_(was_new_ ? revision_of_current_file() : 0),
      pacer_(base::Duration(0), kCopyStepPauseMax),
      current_at_(now() - age_of_file(database_.path())) {
  // A member without a quorum may never catch up.
  schedule(!database_.head().ok() ? base::Duration(0) : is_automatic_ ? kExportCheckInterval : parts_.config.db_file_interval);
}

int64_t DatabaseMirror::revision_of_current_file() const {
  const base::Result<datadir::StoreHead> file = database_.head();
  const int64_t revision = parts_.store.current_revision();
  return revision > 1 && file.ok() && file->index == parts_.consensus.applied_index() ? revision : 0;
}

void DatabaseMirror::on_caught_up(std::function<void()> done) {
  // A restored member has never been ready either, but its file is complete unless the cluster has gone on without it.
  const bool lacks_keys = was_new_ && first_revision_ != parts_.store.current_revision();
  const bool is_present = !lacks_keys && database_.head().ok() && parts_.health.db_file_status().ok();
  if (!is_present || !is_automatic_) is_due_ = true;
  if (timer_ != base::kNoTimer) schedule(base::Duration(0));
  if (is_present) return done();
  on_present_ = std::move(done);
  parts_.environment.loop.after(kFirstCopyPatience, [this] {
    if (on_present_ != nullptr) std::exchange(on_present_, nullptr)();
  });
}

void DatabaseMirror::renew(std::function<void()> done) {
  is_due_ = true;
  on_renewed_ = std::move(done);
  if (timer_ != base::kNoTimer) schedule(base::Duration(0));
}

void DatabaseMirror::schedule(base::Duration pause) {
  parts_.environment.loop.cancel(timer_);
  timer_ = parts_.environment.loop.after(pause, [this] { inspect(); });
}

void DatabaseMirror::inspect() {
  timer_ = base::kNoTimer;
  if (parts_.consensus.stopping()) return;
  struct Found {
    base::Result<datadir::StoreHead> head = datadir::StoreHead();
    uint64_t bytes = 0;
  };
  const auto found = std::make_shared<Found>();
  parts_.environment.helper.submit(
      [found, database = database_, &disk = parts_.environment.files] {
        found->head = database.head();
        if (const base::Result<io::FileInfo> file = disk.stat(database.path()); file.ok()) found->bytes = file->size_bytes;
      },
      [this, found] { decide(found->head, found->bytes); });
}

void DatabaseMirror::decide(const base::Result<datadir::StoreHead>& file, uint64_t bytes) {
  if (parts_.consensus.stopping()) return;
  if (parts_.consensus.installing() || parts_.consensus.is_mid_entry()) return schedule(kCopyRetryPause);
  const base::Index index = parts_.consensus.applied_index();
  bool is_stale = !file.ok() || file->index > index || !parts_.health.db_file_status().ok();
  if (!is_stale && file->index < index)
    is_stale = !is_automatic_ || is_export_due(now() - current_at_, index - file->index, bytes);
  // A new member has no data until it is ready, but tools look for the file meanwhile.
  const bool has_nothing_to_write = !is_stale || (file.ok() && parts_.is_new());
  if (!std::exchange(is_due_, false) && has_nothing_to_write) return finish(base::Status());
  if (!parts_.health.failure().ok()) return finish(parts_.health.failure());
  const base::Result<std::shared_ptr<member::DatabaseExport>> source = parts_.maintainer.open_export();
  if (!source.ok()) return finish(source.status());
  (*source)->skip_digest();
  if (parts_.commits.durable_index() < index) parts_.commits.request_commit();
  step(std::make_shared<Job>(Job{parts_.environment.files, database_, *source, index, now()}));
}

void DatabaseMirror::step(const std::shared_ptr<Job>& job) {
  if (parts_.consensus.stopping()) return;
  // A member that has diverged withdraws the file.
  if (!parts_.health.failure().ok()) {
    (void)job->disk.unlink(job->target.unfinished);
    return finish(parts_.health.failure());
  }
  const auto step_after = [this, job](base::Duration pause) {
    parts_.environment.loop.after(pause, [this, job] { step(job); });
  };
  // A start takes a file that is ahead of the store for the work of Go etcd. The store in turn is never ahead of the log.
  if (parts_.commits.durable_index() < job->index) {
    // This begins the commit at once. The job may have begun before anybody waited for it.
    if (is_awaited() && !parts_.maintainer.awaits_commit()) parts_.maintainer.when_compacted([](const base::Status&) {});
    return step_after(is_awaited() ? kAwaitedCommitPause : kCopyRetryPause);
  }
  const auto work = [job] {
    job->status = job->step();
    if (!job->status.ok()) (void)job->disk.unlink(job->target.unfinished);
  };
  pacer_.begin_step(now());
  parts_.environment.helper.submit(work, [this, job, step_after] {
    if (job->status.ok() && job->source->more()) {
      const base::Duration pause = pacer_.end_step(now(), parts_.consensus.applied_index().value());
      return is_automatic_ && !is_awaited() ? step_after(pause) : step(job);
    }
    if (job->status.ok()) current_at_ = job->began;
    finish(job->status, job->offset);
  });
}

void DatabaseMirror::finish(const base::Status& status, uint64_t written_bytes) {
  const std::string path = database_.path();
  if (status.ok()) {
    base::log::notice_end(path, "the database file is updated again");
  } else {
    base::log::error("cannot update the database file", {{"path", path}, {"error", status}, base::log::begins(path)});
  }
  parts_.health.set_db_file_status(status);
  // A copy that fails late has had its cost too.
  const base::Duration automatic_pause = std::max(kExportCheckInterval, export_cost(status.ok() ? 0 : written_bytes));
  schedule(is_due_ ? base::Duration(0) : is_automatic_ ? automatic_pause : parts_.config.db_file_interval);
  if (on_present_ != nullptr && !is_due_) std::exchange(on_present_, nullptr)();
  if (on_renewed_ != nullptr && !is_due_) std::exchange(on_renewed_, nullptr)();
}

}  // namespace lifecycle
