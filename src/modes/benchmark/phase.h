// Work that is no closed loop of clients: a count to reach, its progress, the time it took. Owner: the loop given.
#pragma once

#include <asio.hpp>
#include <cstdint>
#include <optional>
#include <string>

#include "base/clock.h"
#include "base/status.h"
#include "cli/command.h"
#include "cli/progress_line.h"

namespace cli::benchmark {

class Phase {
 public:
  // Begins now. `total` 0 is reached at once. `activity` labels the progress line.
  Phase(asio::io_context& loop, const base::Clock& clock, Terminal& terminal, std::string activity, uint64_t total);
  Phase(const Phase&) = delete;
  Phase& operator=(const Phase&) = delete;

  // `count` more are done.
  void add(uint64_t count);
  bool reached() const { return done_ >= total_; }
  // Ends the phase: run() returns this error. The first one counts.
  void give_up(base::Status why) {
    if (failure_.ok()) failure_ = std::move(why);
  }
  const base::Status& failure() const { return failure_; }
  // Runs the loop until the count is reached or somebody gives up.
  base::Status run();
  base::Duration elapsed() const { return elapsed_; }

 private:
  asio::io_context& loop_;
  const base::Clock& clock_;
  const base::Instant began_;
  const uint64_t total_;
  uint64_t done_ = 0;
  base::Duration elapsed_{0};
  base::Status failure_;
  std::optional<ProgressLine> line_;  // until run() returns
};

}  // namespace cli::benchmark
