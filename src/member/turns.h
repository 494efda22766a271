// Time slicing of long reads on the core loop. All clients share one FIFO queue, so they get equal shares. Each pass of the
// loop runs pieces from it for at most kTurnMax, which bounds the delay of other work however many reads there are. Owner: core
// loop.
#pragma once

#include <deque>
#include <functional>
#include <list>
#include <memory>

#include "base/fiber.h"
#include "base/loop.h"

namespace member {

class Turns {
 public:
  static constexpr base::Duration kTurnMax = std::chrono::milliseconds(3);
  static constexpr size_t kPiecesMax = 8;  // per turn: their output is encoded and sent afterwards

  explicit Turns(base::Loop& loop) : loop_(loop), alive_(std::make_shared<bool>(true)) {}
  ~Turns() { *alive_ = false; }
  Turns(const Turns&) = delete;
  Turns& operator=(const Turns&) = delete;

  // Runs `piece`, which is short, in one of the next turns.
  void add(std::function<void()> piece);

  // Runs `work` on a fiber, which yields at base::Fiber::worked(). `wanted` is checked before each slice; once it returns
  // false, the fiber is cancelled. `done` runs afterwards, outside the fiber.
  void add_long(std::function<void()> work, std::function<bool()> wanted, std::function<void()> done);
  // Cancels all long work and runs it to completion now, because the data that it reads is about to be replaced.
  void end_long();

 private:
  struct Long {
    Long(std::function<void()> work, std::function<bool()> w, std::function<void()> d)
        : fiber(std::move(work)), wanted(std::move(w)), done(std::move(d)) {}
    base::Fiber fiber;
    std::function<bool()> wanted;
    std::function<void()> done;
  };
  using Position = std::list<Long>::iterator;
  void schedule();
  void turn();
  void resume(Position at);
  void finish(Position at);

  base::Loop& loop_;
  const std::shared_ptr<bool> alive_;
  std::deque<std::function<void()>> pieces_;
  std::list<Long> long_;
  uint64_t generation_ = 0;  // of long_: invalidates the queued pieces of work that end_long() ended
  bool scheduled_ = false;
};

}  // namespace member
