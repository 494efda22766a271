// A bounded queue of log lines, and the thread that writes them to their sinks. Any thread may use it.
// A sink that blocks never blocks the caller: when the queue is full, its oldest line is dropped.
#pragma once

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <deque>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

#include "base/log_sinks.h"

namespace base::log {

// The sinks that one thread writes to: a single one, or stderr and stdout if their lines could interleave.
using SinkGroup = std::vector<std::unique_ptr<Sink>>;

class Writer {
 public:
  // Throws std::system_error if the thread cannot be started.
  Writer(SinkGroup sinks, size_t queue_lines_max);
  // Writes the queued lines first, so it blocks for as long as a sink does.
  ~Writer();

  // `line` has no newline.
  void write(Level level, std::string_view line);
  // Waits until the lines that are queued now have been written or dropped. False: the deadline came first.
  bool flush(std::chrono::steady_clock::time_point deadline);
  size_t lines_dropped() const { return dropped_; }

 private:
  struct QueuedLine {
    uint64_t number;
    Level level;
    std::string text;
  };

  void run();

  const SinkGroup sinks_;
  const size_t queue_lines_max_;
  std::atomic<size_t> dropped_{0};
  std::mutex mutex_;
  std::condition_variable line_queued_, line_written_;
  std::deque<QueuedLine> queue_;
  uint64_t last_queued_ = 0, last_written_ = 0;
  bool is_stopping_ = false;
  std::thread thread_;  // last, because it uses all other members
};

}  // namespace base::log
