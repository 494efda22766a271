// A thread for blocking calls to the backup storage, with a connection of its own. The key file is read again before each job,
// so a new key takes effect without a restart. Owner: core loop.
#pragma once

#include <functional>
#include <memory>
#include <utility>

#include "backup/archive.h"
#include "base/loop.h"

namespace backup {

class IoWorker {
 public:
  // `worker` has no other users, and outlives the jobs that it is given.
  IoWorker(base::Worker& worker, std::unique_ptr<Archive> archive)
      : worker_(worker), archive_(std::move(archive)), key_id_(archive_->keys().current().id) {}

  // Runs `work` on the thread, in order of submission, and then `done` on the core loop.
  void submit(std::function<void(Archive&)> work, std::function<void()> done) {
    ++running_;
    const auto key_id = std::make_shared<uint32_t>();
    worker_.submit(
        [archive = archive_, key_id, work = std::move(work)] {
          archive->reload_keys();
          *key_id = archive->keys().current().id;
          work(*archive);
        },
        [this, key_id, done = std::move(done)] {
          --running_;
          key_id_ = *key_id;
          done();
        });
  }
  // For other work that belongs to the files written here.
  base::Worker& worker() { return worker_; }
  bool idle() const { return running_ == 0; }
  // The key for new files, as of the last job; 0: no encryption.
  uint32_t key_id() const { return key_id_; }
  // See ObjectStore::abort().
  void abort() { archive_->store().abort(); }

 private:
  base::Worker& worker_;
  const std::shared_ptr<Archive> archive_;
  uint32_t key_id_;
  size_t running_ = 0;
};

}  // namespace backup
