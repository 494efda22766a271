#include "lifecycle/database_mirror.h"

#include <utility>

#include "base/log.h"
#include "datadir/data_dir.h"
#include "datadir/found_store.h"
#include "datadir/markers.h"
#include "datadir/received_database.h"
#include "datadir/takeover/outdated_database.h"
#include "member/maintenance/database_export.h"

namespace lifecycle {
namespace {

constexpr base::Duration kCopyRetryPause = std::chrono::milliseconds(100);
// A sync of the log may have to wait for this much.
constexpr uint64_t kCopySyncBytes = 4u << 20;

}  // namespace

// The helper thread owns it during a step.
struct DatabaseMirror::Job {
  io::Disk& disk;
  std::string member_dir, path, unfinished;
  std::shared_ptr<member::DatabaseExport> source;
  base::Index index;
  std::unique_ptr<io::File> file;
  uint64_t offset = 0, synced = 0;
  base::Status status;

  base::Status open() {
    const base::Result<uint64_t> room = disk.free_bytes(member_dir);
    if (room.ok() && *room < source->size() + 2 * storage::kWalSegmentBytes) {
      return {base::Code::kResourceExhausted, "the copy would leave too little disk space for the member"};
    }
    base::Result<std::unique_ptr<io::File>> opened = disk.open(unfinished, io::OpenMode::kTruncate);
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
    if (!done.ok() || source->more()) return done;
    done = datadir::Markers(disk, member_dir).add_database_copy(index);
    if (done.ok()) done = disk.rename(unfinished, path);
    return done.ok() ? disk.sync_dir(io::parent(path)) : done;
  }
};

DatabaseMirror::DatabaseMirror(Parts parts)
    : parts_(std::move(parts)), path_(io::join(parts_.config.snap_dir(), datadir::kDatabaseName)) {
  // A file that an operator has put there must not be overwritten.
  io::Disk& disk = parts_.environment.files;
  const base::Result<datadir::StoreHead> head = datadir::head_of_database(disk, path_);
  if (head.ok() && head->index != parts_.consensus.applied_index() &&
      !datadir::Markers(disk, parts_.config.member_dir()).is_database_copy(head->index)) {
    (void)datadir::set_database_aside(disk, parts_.config.snap_dir());
  }
  schedule(base::Duration(0));
}

void DatabaseMirror::when_present(std::function<void()> done) {
  if (parts_.environment.files.stat(path_).ok()) return done();
  on_present_ = std::move(done);
  if (timer_ != base::kNoTimer) schedule(base::Duration(0));
}

void DatabaseMirror::schedule(base::Duration pause) {
  parts_.environment.loop.cancel(timer_);
  timer_ = parts_.environment.loop.after(pause, [this] { begin(); });
}

void DatabaseMirror::begin() {
  timer_ = base::kNoTimer;
  if (parts_.consensus.stopping()) return;
  const base::Index index = parts_.consensus.applied_index();
  const bool is_present = parts_.environment.files.stat(path_).ok();
  // A new member has no data until it is ready.
  if ((is_present && index == written_) || (parts_.is_new() && on_present_ == nullptr)) return finish(base::Status());
  if (!parts_.health.failure().ok()) return finish(parts_.health.failure());
  if (parts_.consensus.installing() || parts_.consensus.is_mid_entry()) return schedule(kCopyRetryPause);
  const base::Result<std::shared_ptr<member::DatabaseExport>> source = parts_.maintainer.open_export();
  if (!source.ok()) return finish(source.status());
  (*source)->skip_digest();
  const std::string unfinished = io::join(parts_.config.snap_dir(), std::string(datadir::kUnfinishedDatabase) + "-copy");
  step(std::make_shared<Job>(Job{parts_.environment.files, parts_.config.member_dir(), path_, unfinished, *source, index}));
}

void DatabaseMirror::step(const std::shared_ptr<Job>& job) {
  if (parts_.consensus.stopping()) return;
  // Go etcd continues the file with the log, so it must not be ahead of that.
  if (parts_.saved_index() < job->index) {
    parts_.environment.loop.after(kCopyRetryPause, [this, job] { step(job); });
    return;
  }
  const auto work = [job] {
    job->status = job->step();
    if (!job->status.ok()) (void)job->disk.unlink(job->unfinished);
  };
  parts_.environment.helper.submit(work, [this, job] {
    if (job->status.ok() && job->source->more()) return step(job);
    if (job->status.ok()) written_ = job->index;
    finish(job->status);
  });
}

void DatabaseMirror::finish(const base::Status& status) {
  if (!status.ok()) base::log::error("cannot update the database file", {{"path", path_}, {"error", status}});
  parts_.health.set_db_file_status(status);
  schedule(parts_.config.db_file_interval);
  if (on_present_ != nullptr) std::exchange(on_present_, nullptr)();
}

}  // namespace lifecycle
