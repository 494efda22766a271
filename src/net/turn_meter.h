// Measures the turns of an event loop. A turn is what runs between two polls of the sockets, so a request that arrives
// meanwhile waits for its end.
//
// Asio does not report its polls. So a turn of a busy loop ends with a marker, which Asio runs right after its next poll. A
// short turn of a lightly loaded loop (turn.h) ends with its handler, because the marker would cost a poll. If sockets, a timer
// and another thread's result share a poll there, each counts as a turn, of less than kShortTurn.
#pragma once

#include <asio.hpp>
#include <chrono>

#include "base/metrics.h"

namespace net {

// Reading a thread's CPU time is a system call, so it is read only after this much time spent in turns.
inline constexpr auto kCpuTimeInterval = std::chrono::microseconds(2500);

// Starts measuring `loop`, which runs on this thread. `turns` gets the wall time of each turn and `turn_cpu_times` its CPU
// time, which distinguishes a busy turn from one that waited for a processor. The CPU time of a turn longer than
// kCpuTimeInterval is at most that much too high; a shorter turn reports its wall time. All three arguments outlive the
// measurement.
void measure_turns(asio::io_context& loop, base::metrics::Histogram* turns, base::metrics::Histogram* turn_cpu_times);
void stop_measuring_turns();

// Call at the start of a handler. False if this thread is not measured, or its turn has begun already. After true, call one of
// the next two functions.
bool begin_measured_turn();
void end_measured_turn();
void end_measured_turn_at_next_poll();

}  // namespace net
