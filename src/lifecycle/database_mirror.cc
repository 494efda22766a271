#include "lifecycle/database_mirror.h"

#include <utility>

#include "base/brief_log.h"
#include "base/log.h"
#include "member/maintenance/database_export.h"
#include "storage/wal/wal.h"

namespace lifecycle {
namespace {

constexpr base::Duration kCopyRetryPause = std::chrono::milliseconds(100);
// A sync of the log may have to wait for this much.
constexpr uint64_t kCopySyncBytes = 4u << 20;

}  // namespace

// The helper thread owns it during a step.
struct DatabaseMirror::Job {
  io::Disk& disk;
  datadir::DatabaseFile target;
  std::shared_ptr<member::DatabaseExport> source;
  base::Index index;
  std::unique_ptr<io::File> file;
  uint64_t offset = 0, synced = 0;
  base::Status status;

  base::Status open() {
    const base::Result<uint64_t> room = disk.free_bytes(io::parent(target.path));
    if (room.ok() && *room < source->size() + 2 * storage::kWalSegmentBytes) {
      return {base::Code::kResourceExhausted, "the copy would leave too little disk space for the member"};
    }
    base::Result<std::unique_ptr<io::File>> opened = disk.open(target.unfinished, io::OpenMode::kTruncate);
    if (opened.ok()) file = std::move(*opened);
    return opened.status();
  }

  base::Status step() {
    source->step();
    if (!source->status().ok() || !source->measured()) return source->status();
    base::Status done = file == nullptr ? open() : base::Status();
    if (done.ok()) done = file->write_at(offset, source->buffer());
    offset += source->buffer().size();
    source->buffer().clear();
    if (!done.ok() || (source->more() && offset - synced < kCopySyncBytes)) return done;
    synced = offset;
    done = file->sync();
    return !done.ok() || source->more() ? done : datadir::put_in_place(disk, target);
  }
};

DatabaseMirror::DatabaseMirror(Parts parts)
    : parts_(std::move(parts)), database_(parts_.environment.files, parts_.config.member_dir()) {
  // A member without a quorum may never catch up.
  schedule(database_.head().ok() ? parts_.config.db_file_interval : base::Duration(0));
}

void DatabaseMirror::on_caught_up(std::function<void()> done) {
  is_due_ = true;
  if (timer_ != base::kNoTimer) schedule(base::Duration(0));
  if (database_.head().ok()) return done();
  on_present_ = std::move(done);
}

void DatabaseMirror::renew(std::function<void()> done) {
  is_due_ = true;
  on_renewed_ = std::move(done);
  if (timer_ != base::kNoTimer) schedule(base::Duration(0));
}

void DatabaseMirror::schedule(base::Duration pause) {
  parts_.environment.loop.cancel(timer_);
  timer_ = parts_.environment.loop.after(pause, [this] { begin(); });
}

void DatabaseMirror::begin() {
  timer_ = base::kNoTimer;
  if (parts_.consensus.stopping()) return;
  if (parts_.consensus.installing() || parts_.consensus.is_mid_entry()) return schedule(kCopyRetryPause);
  const base::Index index = parts_.consensus.applied_index();
  const auto is_in_file = [this, index] {
    const base::Result<datadir::StoreHead> present = database_.head();
    return present.ok() && present->index == index;
  };
  const bool is_current = index == written_ && is_in_file();
  // A new member has no data until it is ready.
  const bool has_nothing_to_write = is_current || index == base::Index(0) || parts_.is_new();
  if (!std::exchange(is_due_, false) && has_nothing_to_write) return finish(base::Status());
  if (!parts_.health.failure().ok()) return finish(parts_.health.failure());
  const base::Result<std::shared_ptr<member::DatabaseExport>> source = parts_.maintainer.open_export();
  if (!source.ok()) return finish(source.status());
  (*source)->skip_digest();
  if (parts_.commits.durable_index() < index) parts_.commits.request_commit();
  if (on_renewed_ != nullptr) parts_.maintainer.when_compacted([](const base::Status&) {});  // begins that commit at once
  step(std::make_shared<Job>(Job{parts_.environment.files, database_.replacement(), *source, index}));
}

void DatabaseMirror::step(const std::shared_ptr<Job>& job) {
  if (parts_.consensus.stopping()) return;
  // A start takes a file that is ahead of the store for the work of Go etcd. The store in turn is never ahead of the log.
  if (parts_.commits.durable_index() < job->index) {
    parts_.environment.loop.after(kCopyRetryPause, [this, job] { step(job); });
    return;
  }
  const auto work = [job] {
    job->status = job->step();
    if (!job->status.ok()) (void)job->disk.unlink(job->target.unfinished);
  };
  parts_.environment.helper.submit(work, [this, job] {
    if (job->status.ok() && job->source->more()) return step(job);
    if (job->status.ok()) written_ = job->index;
    finish(job->status);
  });
}

void DatabaseMirror::finish(const base::Status& status) {
  const std::string path = database_.path();
  if (status.ok()) {
    base::log::notice_end(path, "the database file is updated again");
  } else {
    base::log::error("cannot update the database file", {{"path", path}, {"error", status}, base::log::begins(path)});
  }
  parts_.health.set_db_file_status(status);
  schedule(is_due_ ? base::Duration(0) : parts_.config.db_file_interval);
  if (on_present_ != nullptr) std::exchange(on_present_, nullptr)();
  if (on_renewed_ != nullptr && !is_due_) std::exchange(on_renewed_, nullptr)();
}

}  // namespace lifecycle
