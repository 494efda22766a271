// A stackful coroutine: work that can pause and resume later. It lets long work on the core loop be written as plain loops that
// still yield. A loop that grows with the data calls Fiber::worked(), which does nothing outside a fiber. A fiber belongs to
// the thread that created it.
//
// Code that runs while a fiber is paused sees its unfinished work. Each caller of worked() documents what holds at that point.
#pragma once

#include <cstddef>
#include <functional>
#include <memory>

namespace base {

class Fiber {
 public:
  // A unit is about a microsecond: one index entry visited, or a tenth of a row read from disk.
  static constexpr size_t kUnitsPerTurn = 2000;
  static constexpr size_t kStackBytes = 1u << 20;  // address space; only touched pages use memory

  explicit Fiber(std::function<void()> work);
  // Objects on the stack of an unfinished fiber are not destroyed.
  ~Fiber();
  Fiber(const Fiber&) = delete;
  Fiber& operator=(const Fiber&) = delete;

  // Runs the work for one turn and returns true if it has finished. REQUIRES: not inside a fiber, and not finished.
  bool resume();
  // Like resume(), but runs until the work finishes or calls pause().
  bool resume_unbounded();
  // Makes cancelled() true inside the fiber: the result is no longer needed.
  void cancel();
  // If the fiber has paused in wait(), returns true and calls `on_ready` when the wait is over, unless the fiber is resumed or
  // destroyed before.
  bool notify_when_ready(std::function<void()> on_ready);

  // --- for the code that runs on a fiber ---
  static bool inside();
  // Counts `units` of work, and pauses when the turn is used up.
  static void worked(size_t units);
  static void pause();
  // Calls `start` and pauses. `start` arranges for `wake` to be called later, on this thread and outside any fiber. The fiber
  // may be resumed before that, and under resume_unbounded() this does nothing, so the caller checks what has happened.
  static void wait(const std::function<void(std::function<void()> wake)>& start);
  static bool cancelled();

  struct Context;

 private:
  const std::unique_ptr<Context> context_;
};

}  // namespace base
