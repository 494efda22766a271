// Time slicing of long reads on the core loop. Short tasks wait in a fair queue,
// so a client's share does not depend on how many reads it has. Each pass of the loop runs tasks for at most
// kTurnMax, which bounds the delay of other work however many reads there are. Owner: core loop.
#pragma once

#include <cstdint>
#include <functional>
#include <list>
#include <memory>

#include "base/fiber.h"
#include "base/loop.h"
#include "member/admission/client.h"
#include "member/admission/fair_queue.h"
#include "net/lifetime.h"

namespace member {

class Turns {
 public:
  static constexpr base::Duration kTurnMax = std::chrono::milliseconds(1);
  static constexpr size_t kTasksPerTurnMax = 8;  // per turn: their output is encoded and sent afterwards

  explicit Turns(base::Loop& loop) : loop_(loop) {}
  Turns(const Turns&) = delete;
  Turns& operator=(const Turns&) = delete;

  // Runs `task`, which is short, in one of the next turns.
  void add(ClientKey client, std::function<void()> task);
  void add(std::function<void()> task) { add(kNoClient, std::move(task)); }

  // Runs `work` on a fiber, which yields at base::Fiber::worked(). `wanted` is checked before each slice; once it returns
  // false, the fiber is cancelled. `done` runs afterwards, outside the fiber.
  void add_long(std::function<void()> work, std::function<bool()> wanted, std::function<void()> done,
                ClientKey client = kNoClient);
  // Cancels all long work and runs it to completion now, because the data that it reads is about to be replaced.
  void cancel_long();
  // The client of the long work that is running now; else kNoClient.
  ClientKey running_client() const { return running_client_; }

 private:
  struct Task final : FairQueue::Item {
    explicit Task(std::function<void()> r) : run(std::move(r)) {}
    std::function<void()> run;
  };
  struct LongTask {
    LongTask(std::function<void()> work, std::function<bool()> w, std::function<void()> d)
        : fiber(std::move(work)), wanted(std::move(w)), done(std::move(d)) {}
    base::Fiber fiber;
    std::function<bool()> wanted;
    std::function<void()> done;
  };
  using LongTaskIterator = std::list<LongTask>::iterator;
  void schedule();
  void turn();
  void resume_later(ClientKey client, LongTaskIterator task_it);
  void resume(ClientKey client, LongTaskIterator task_it);
  void finish(LongTaskIterator task_it);

  base::Loop& loop_;
  FairQueue queue_;
  std::list<LongTask> long_tasks_;
  std::list<LongTask> running_;  // one that base::fatal() unwinds stays here, so that it is never resumed
  uint64_t generation_ = 0;      // of long_tasks_: invalidates the queued slices of work that cancel_long() ended
  ClientKey running_client_;
  bool scheduled_ = false;
  net::Lifetime lifetime_;
};

}  // namespace member
