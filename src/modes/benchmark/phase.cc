#include "modes/benchmark/phase.h"

#include <algorithm>

#include "net/run_until.h"
#include "net/timer_wait.h"

namespace cli::benchmark {

Phase::Phase(asio::io_context& loop, const base::Clock& clock, Terminal& terminal, uint64_t total)
    : loop_(loop), clock_(clock), began_(clock.now()), total_(total), timer_(loop), bar_(terminal.err, total) {
  redraw();
}

void Phase::redraw() {
  bar_.draw(std::min(done_, total_), clock_.now() - began_);
  timer_.expires_after(kRedrawInterval);
  net::on_expiry(timer_, lifetime_, [this] { redraw(); });
}

base::Status Phase::run() {
  net::run_until(loop_, [this] { return reached() || !failure_.ok(); });
  elapsed_ = clock_.now() - began_;
  timer_.cancel();
  bar_.finish(std::min(done_, total_), elapsed_);
  return failure_;
}

}  // namespace cli::benchmark
