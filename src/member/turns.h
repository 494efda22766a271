// Time slicing of long reads on the core loop. Each client has a FIFO queue of short tasks, and the queues are served
// round-robin, so a client's share does not depend on how many reads it has. Each pass of the loop runs tasks for at most
// kTurnMax, which bounds the delay of other work however many reads there are. Owner: core loop.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <list>
#include <map>
#include <memory>

#include "base/fiber.h"
#include "base/loop.h"

namespace member {

// Identifies a client for scheduling.
using ClientKey = uint64_t;
// Work that is not attributed to a client shares one queue.
inline constexpr ClientKey kNoClient = 0;

class Turns {
 public:
  static constexpr base::Duration kTurnMax = std::chrono::milliseconds(1);
  static constexpr size_t kTasksPerTurnMax = 8;  // per turn: their output is encoded and sent afterwards

  explicit Turns(base::Loop& loop) : loop_(loop), alive_(std::make_shared<bool>(true)) {}
  ~Turns() { *alive_ = false; }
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

 private:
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
  std::function<void()> take_next();
  void resume_later(ClientKey client, LongTaskIterator task_it);
  void finish(LongTaskIterator task_it);

  base::Loop& loop_;
  const std::shared_ptr<bool> alive_;
  std::map<ClientKey, std::deque<std::function<void()>>> queues_;  // none is empty
  std::deque<ClientKey> rotation_;                                 // the keys of queues_, in the order of service
  size_t queued_ = 0;
  std::list<LongTask> long_tasks_;
  uint64_t generation_ = 0;  // of long_tasks_: invalidates the queued slices of work that cancel_long() ended
  bool scheduled_ = false;
};

}  // namespace member
