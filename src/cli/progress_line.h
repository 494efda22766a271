// Shows the progress of long work on one terminal line. Writes nothing to a pipe or a file.
#pragma once

#include <asio.hpp>
#include <chrono>
#include <memory>
#include <ostream>
#include <string>
#include <string_view>

#include "datadir/progress.h"
#include "net/lifetime.h"

namespace cli {

class ProgressLine {
 public:
  // `activity` is a verb such as "restoring". `err` is the command's stderr; it is used only if that is a terminal.
  ProgressLine(std::ostream& err, std::string activity);
  // Erases the line.
  ~ProgressLine();
  ProgressLine(const ProgressLine&) = delete;
  ProgressLine& operator=(const ProgressLine&) = delete;

  // Returns a callback for the work, or an empty one without a terminal. It must not outlive this object.
  datadir::Progress progress();
  // "restoring 31 %"
  void show(uint64_t done, uint64_t total);
  // "importing 1,250,000 keys", for work of unknown size. Shows nothing during the first second.
  void count(uint64_t done, std::string_view unit);
  // "defragmenting 12 s", updated while `loop` runs, for work that reports no progress.
  void count_seconds(asio::io_context& loop);

 private:
  using Clock = std::chrono::steady_clock;
  // Whether the line is due for an update.
  bool due();
  void draw(const std::string& progress_text);

  std::ostream& err_;
  const std::string activity_;
  const bool is_terminal_;
  const Clock::time_point began_ = Clock::now();
  Clock::time_point next_draw_;
  bool drawn_ = false;
  uint64_t percent_ = UINT64_MAX;
  std::unique_ptr<asio::steady_timer> timer_;
  net::Lifetime lifetime_;
};

}  // namespace cli
