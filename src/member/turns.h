// Long reads of all clients in short turns of the core loop. There is one queue: each pass of the loop runs pieces of it for
// kTurnMax at most, whoever they are for, so what else the loop has to do waits for that and not for all readers. Pieces run in
// the order in which they came, so readers share alike. Owner: core loop.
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
  static constexpr size_t kPiecesMax = 8;  // of one turn: their bytes are encoded and sent behind it

  explicit Turns(base::Loop& loop) : loop_(loop), alive_(std::make_shared<bool>(true)) {}
  ~Turns() { *alive_ = false; }
  Turns(const Turns&) = delete;
  Turns& operator=(const Turns&) = delete;

  // Runs `piece`, which is short, in one of the next turns.
  void add(std::function<void()> piece);

  // Runs `work` on a fiber: base::Fiber::worked() in it ends its piece. `wanted` is asked before each further piece; once it
  // says no, the work sees that it is cancelled. Then runs `done`, outside of the fiber.
  void add_long(std::function<void()> work, std::function<bool()> wanted, std::function<void()> done);
  // Cancels all long work and runs it to its end, now: what it reads from is about to go.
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
  uint64_t generation_ = 0;  // of long_: pieces of work that end_long() ended find nothing to do
  bool scheduled_ = false;
};

}  // namespace member
