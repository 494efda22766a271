// The threads that wait for the disk on behalf of reads (mvcc/cold_rows.h). They start when they are first needed. While all
// are busy, clients take turns. Owner: core loop.
//
// Memory: a job's rows exist from its start to its `done`, which uses them, so at most kThreadsMax steps are held at once.
#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <vector>

#include "member/environment.h"
#include "member/turns.h"
#include "mvcc/cold_rows.h"

namespace member {

class ReadPool final : public mvcc::RowFetcher {
 public:
  // On a disk with 2 ms per read, this allows 16,000 reads a second.
  static constexpr size_t kThreadsMax = 32;
  // The rows of one step are read by up to this many threads.
  static constexpr size_t kThreadsPerFetchMax = 8;

  // Both outlive the pool.
  ReadPool(const Environment& environment, const Turns& turns) : environment_(environment), turns_(turns) {}
  ReadPool(const ReadPool&) = delete;
  ReadPool& operator=(const ReadPool&) = delete;

  // As base::Worker::submit(), but jobs run in parallel. `work` is skipped if `wanted` returns false when its turn comes.
  void submit(ClientKey client, std::function<void()> work, std::function<void()> done, std::function<bool()> wanted = nullptr);
  void fetch(ClientKey client, const std::shared_ptr<mvcc::ColdRows>& cold, const std::function<void()>& done,
             const std::function<bool()>& wanted = nullptr);
  // For the client of the running fiber.
  void fetch(std::shared_ptr<mvcc::ColdRows> rows, std::function<void()> done) override {
    fetch(turns_.running_client(), rows, done);
  }

 private:
  struct Job final : FairQueue::Item {
    std::function<void()> work, done;
    std::function<bool()> wanted;
  };
  base::Worker* take_worker();
  void dispatch();

  const Environment& environment_;
  const Turns& turns_;
  FairQueue queue_;
  std::vector<base::Worker*> idle_;
  size_t threads_ = 0;
  bool can_grow_ = true;
};

}  // namespace member
