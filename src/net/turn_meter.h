// Measures the turns of an event loop. A turn is what runs between two polls of the sockets, so a request that arrives
// meanwhile waits for its end.
//
// Asio does not report its polls. Instead, each place where work enters the loop calls note_work(). The first call of a turn
// starts the clock and posts a marker, which Asio runs right after its next poll and which stops the clock.
#pragma once

#include <asio.hpp>
#include <chrono>

#include "base/metrics.h"

namespace net {

// Reading a thread's CPU time costs a microsecond, so it is read only after this much time spent in turns.
inline constexpr auto kCpuTimeInterval = std::chrono::microseconds(500);

// Starts measuring `loop`, which runs on this thread. `turns` gets the wall time of each turn and `turn_cpu_times` its CPU
// time, which distinguishes a busy turn from one that waited for a processor. The CPU time of a turn longer than
// kCpuTimeInterval is at most that much too high; a shorter turn reports its wall time. All three arguments outlive the
// measurement.
void measure_turns(asio::io_context& loop, base::metrics::Histogram* turns, base::metrics::Histogram* turn_cpu_times);
void stop_measuring_turns();

// Call at the start of a handler. Does nothing on a thread that is not measured.
void note_work();

}  // namespace net
