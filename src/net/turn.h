// Decides when posted work runs, relative to a loop's polls of the sockets. Each hop through Asio's queue costs a poll, which
// is a system call, and a request causes several such hops. On a lightly loaded loop they find nothing, and with asio::post
// alone a request costs about 3 % more CPU.
//
// So a handler that brings input (ready sockets, a timer, another thread's result) runs inside run_turn(), and the work that it
// posts runs right after it. The loop is busy if many sockets are ready, if the turn has lasted kShortTurn, or while earlier
// work is in Asio's queue. Then the work goes through that queue, so that new requests can overtake it or join its batch.
//
//   light load   turn 1: r, WORK
//   busy         turn 1: work posted    turn 2: r r    turn 3: WORK       r: a request; those of turn 2 arrived during turn 1
//
// Invariant: tasks that are posted with the same function start in the order of posting, and never inside the posting call.
#pragma once

#include <absl/functional/function_ref.h>

#include <asio.hpp>
#include <chrono>
#include <functional>

#include "base/clock.h"

namespace net {

inline constexpr auto kShortTurn = std::chrono::microseconds(500);

// REQUIRES: `executor` is that of an io_context.
inline asio::io_context& loop_of(const asio::any_io_executor& executor) {
  return static_cast<asio::io_context&>(asio::query(executor, asio::execution::context));
}

// Runs `handler`, and then what it has posted if the loop is not busy. REQUIRES: called by a handler of `loop`.
void run_turn(asio::io_context& loop, absl::FunctionRef<void()> handler, bool is_busy = false,
              const base::Clock& clock = base::RealClock());
// Queues `handler`, which then runs inside run_turn(). Any thread.
void post_input(asio::io_context& loop, std::function<void()> handler);
// On a busy loop, `task` runs before the sockets that the next poll finds. Any thread.
void post_before_sockets(asio::io_context& loop, std::function<void()> task);
// On a busy loop, `task` runs after them. Any thread.
void post_behind_sockets(asio::io_context& loop, std::function<void()> task);

}  // namespace net
