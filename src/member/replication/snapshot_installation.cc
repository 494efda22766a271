#include "member/replication/snapshot_installation.h"

#include <utility>

#include "base/log.h"
#include "base/verify.h"
#include "member/metrics.h"
#include "storage/backend.h"

namespace member {

using base::Index;
using base::Result;
using base::Status;

struct SnapshotInstallation::Job {
  Index index;
  base::Term term;
  std::string path;
  std::function<void()> done;
  bool tasks_paused = false;  // no background task uses the store
  std::unique_ptr<datadir::SnapshotInstaller> installer;
  Result<bool> stepped = false;
  Status read_status;
  SaveIndex save_index;  // null: the index is built in memory
  Images images;

  void read_images(const storage::Engine& engine, int64_t lease_ttl_min_s);
};

// Helper thread. For many keys this takes seconds.
void SnapshotInstallation::Job::read_images(const storage::Engine& engine, int64_t lease_ttl_min_s) {
  const std::shared_ptr<const storage::View> view(new storage::View({}, engine, engine.snapshot()));
  Result<std::unique_ptr<mvcc::StoreImage>> store = std::unique_ptr<mvcc::StoreImage>();
  if (save_index != nullptr) {
    save_index(view);
  } else {
    store = mvcc::StoreImage::read(*view);
  }
  Result<std::unique_ptr<lease::LessorImage>> leases = lease::LessorImage::read(*view, lease_ttl_min_s);
  Result<std::unique_ptr<auth::Image>> access = auth::Image::read(*view);
  for (const Status& status : {store.status(), leases.status(), access.status()}) {
    if (!status.ok()) {
      read_status = status;
      return;
    }
  }
  images = {std::move(*store), std::move(*leases), std::move(*access)};
  if (images.store != nullptr) images.store->attach_keys(*images.leases);
}

SnapshotInstallation::~SnapshotInstallation() = default;

void SnapshotInstallation::start(Index index, base::Term term, std::string path, std::function<void()> done) {
  VERIFY(!running());
  parts_.environment.metrics.snapshot_apply_in_progress.set(1);
  job_ = std::make_shared<Job>();
  job_->index = index;
  job_->term = term;
  job_->path = std::move(path);
  job_->done = std::move(done);
  parts_.pause_tasks([this] {
    job_->tasks_paused = true;
    start_if_idle();
  });
}

void SnapshotInstallation::start_if_idle() {
  if (!job_->tasks_paused || parts_.backend.commit_running() || job_->installer != nullptr) return;
  parts_.backend.freeze();
  job_->installer = std::make_unique<datadir::SnapshotInstaller>(parts_.engine, parts_.environment.files, job_->path,
                                                                 job_->index, parts_.options);
  write_rows();
}

// One slice per job, so that other work on the commit thread is not starved.
void SnapshotInstallation::write_rows() {
  VERIFY(job_->tasks_paused && !parts_.backend.commit_running());
  parts_.environment.engine_writer().submit(
      [job = job_] { job->stepped = job->installer->step(); },
      [this] {
        const Result<bool>& stepped = job_->stepped;
        if (!stepped.ok()) {
          base::fatal("store: cannot install the snapshot " + job_->path + ": " + stepped.status().to_string());
        }
        *stepped ? read_images() : write_rows();
      });
}

void SnapshotInstallation::read_images() {
  job_->save_index = parts_.begin_index_files();
  parts_.environment.helper.submit(
      [job = job_, engine = &parts_.engine, ttl_min = parts_.lease_ttl_min_s()] { job->read_images(*engine, ttl_min); },
      [this] {
        if (!job_->read_status.ok()) base::fatal("store: a received snapshot cannot be read: " + job_->read_status.to_string());
        finish();
      });
}

void SnapshotInstallation::finish() {
  VERIFY(!parts_.backend.commit_running());
  const base::Instant before = parts_.environment.loop.clock().now();
  const Result<StorePosition> position = parts_.swap_images(job_->images);
  if (!position.ok()) base::fatal("store: a received snapshot cannot be read: " + position.status().to_string());
  VERIFY(position->applied == job_->index);
  const std::shared_ptr<Job> job = std::exchange(job_, nullptr);
  base::log::info("applied snapshot",
                  {{"current-snapshot-index", job->index.value()},
                   {"current-applied-index", position->applied.value()},
                   {"incoming-leader-snapshot-index", job->index.value()},
                   {"incoming-leader-snapshot-term", job->term.value()},
                   {"rows-written", job->installer->rows_written()},
                   base::log::Field::duration("pause", (parts_.environment.loop.clock().now() - before).count()),
                   {"current-rev", position->revision},
                   base::log::shown()});
  parts_.environment.helper.submit(
      [job] {
        job->installer->remove_database();
        job->images = {};  // The old key index is slow to destroy.
      },
      [] {});
  parts_.environment.metrics.snapshot_apply_in_progress.set(0);
  std::exchange(job->done, nullptr)();
  parts_.on_installed();
}

}  // namespace member
