#include "net/turn_meter.h"

#include <algorithm>
#include <utility>

#include "base/clock.h"

namespace net {
namespace {

struct Meter {
  asio::io_context* loop = nullptr;  // null: this thread is not measured
  base::metrics::Histogram* turns = nullptr;
  base::metrics::Histogram* turn_cpu_times = nullptr;
  base::Duration cpu_time{0};    // of the thread, when it was last read
  base::Duration since_read{0};  // wall time of the turns since then
  bool in_turn = false;
  base::Instant turn_start{};
};

thread_local Meter t_meter;

}  // namespace

void end_measured_turn() {
  Meter& meter = t_meter;
  if (!std::exchange(meter.in_turn, false)) return;
  const base::Duration took = base::RealClock().now() - meter.turn_start;
  meter.turns->observe_ns(took.count());
  base::Duration cpu = took;
  meter.since_read += took;
  if (meter.since_read >= kCpuTimeInterval) {
    const base::Duration before = std::exchange(meter.cpu_time, base::RealClock().thread_cpu_time());
    if (took >= kCpuTimeInterval) cpu = std::min(took, meter.cpu_time - before);
    meter.since_read = {};
  }
  meter.turn_cpu_times->observe_ns(cpu.count());
}

void measure_turns(asio::io_context& loop, base::metrics::Histogram* turns, base::metrics::Histogram* turn_cpu_times) {
  t_meter = {&loop, turns, turn_cpu_times, base::RealClock().thread_cpu_time()};
}

void stop_measuring_turns() { t_meter = {}; }

bool begin_measured_turn() {
  Meter& meter = t_meter;
  if (meter.loop == nullptr || std::exchange(meter.in_turn, true)) return false;
  meter.turn_start = base::RealClock().now();
  return true;
}

void end_measured_turn_at_next_poll() {
  if (t_meter.in_turn) asio::post(*t_meter.loop, [] { end_measured_turn(); });
}

}  // namespace net
