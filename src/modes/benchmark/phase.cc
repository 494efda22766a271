#include "modes/benchmark/phase.h"

#include <algorithm>
#include <utility>

#include "net/run_until.h"

namespace cli::benchmark {

Phase::Phase(asio::io_context& loop, const base::Clock& clock, Terminal& terminal, std::string activity, uint64_t total)
    : loop_(loop), clock_(clock), began_(clock.now()), total_(total), line_(std::in_place, terminal.err, std::move(activity)) {
  line_->count_seconds(loop);
}

void Phase::add(uint64_t count) {
  done_ += count;
  if (line_) line_->show(std::min(done_, total_), total_);
}

base::Status Phase::run() {
  net::run_until(loop_, [this] { return reached() || !failure_.ok(); });
  elapsed_ = clock_.now() - began_;
  line_.reset();
  return failure_;
}

}  // namespace cli::benchmark
