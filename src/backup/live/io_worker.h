// A thread that waits for the place of backups, and the way to that place which only this thread uses. Owner: core loop.
#pragma once

#include <functional>
#include <memory>
#include <utility>

#include "backup/archive.h"
#include "base/loop.h"

namespace backup {

class IoWorker {
 public:
  // Nobody else gives work to `worker`, which outlives what it was given.
  IoWorker(base::Worker& worker, std::unique_ptr<Archive> archive) : worker_(worker), archive_(std::move(archive)) {}

  // `work` runs there, one after the other; then `done` here.
  void submit(std::function<void(Archive&)> work, std::function<void()> done) {
    ++under_way_;
    worker_.submit([archive = archive_, work = std::move(work)] { work(*archive); },
                   [this, done = std::move(done)] {
                     --under_way_;
                     done();
                   });
  }
  // For other work that belongs to what is written here.
  base::Worker& worker() { return worker_; }
  // Nothing is under way.
  bool idle() const { return under_way_ == 0; }
  // See ObjectStore::abort().
  void abort() { archive_->store().abort(); }

 private:
  base::Worker& worker_;
  const std::shared_ptr<Archive> archive_;
  size_t under_way_ = 0;
};

}  // namespace backup
