// Shows the progress of long work on one terminal line. Writes nothing to a pipe or a file.
#pragma once

#include <asio.hpp>
#include <atomic>
#include <chrono>
#include <functional>
#include <future>
#include <memory>
#include <mutex>
#include <ostream>
#include <string>
#include <string_view>
#include <thread>

#include "io/disk_wrappers.h"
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
  std::function<void(uint64_t done, uint64_t total)> progress();
  // "restoring 31 %"
  void show(uint64_t done, uint64_t total);
  // "importing 1,250,000 keys", for work of unknown size. Shows nothing during the first second.
  void count(uint64_t done, std::string_view unit);
  // "checking 31 %, 1,250 MB read", with the last percentage if there was one. Shows nothing during the first second.
  void count_read(uint64_t bytes);
  // "defragmenting 12 s", updated while `loop` runs, for work that reports no progress.
  void count_seconds(asio::io_context& loop);
  // "restoring 31 %, 12 s", for blocking work: a thread adds the time in each second in which nothing else was shown.
  void count_seconds();

 private:
  using Clock = std::chrono::steady_clock;
  // Whether the line is due for an update.
  bool due();
  void draw(const std::string& progress_text);
  // The last percentage, if there was one, and `text`.
  std::string after_percent(const std::string& text) const;
  void draw_seconds();

  std::ostream& err_;
  const std::string activity_;
  const bool is_terminal_;
  const Clock::time_point began_ = Clock::now();
  Clock::time_point next_draw_;
  std::mutex draw_mutex_;
  std::atomic<uint64_t> draws_ = 0, percent_ = UINT64_MAX;
  std::promise<void> ended_;
  std::thread ticker_;
  std::unique_ptr<asio::steady_timer> timer_;
  net::Lifetime lifetime_;
};

// Reports the bytes read so far, which shows progress in every phase of a command. Any thread may read; `on_read` runs only on
// the thread that created this.
class CountingDisk final : public io::ForwardingDisk {
 public:
  CountingDisk(io::Disk& inner, std::function<void(uint64_t bytes)> on_read)
      : ForwardingDisk(inner), on_read_(std::move(on_read)) {}
  CountingDisk(io::Disk& inner, ProgressLine& line) : CountingDisk(inner, std::bind_front(&ProgressLine::count_read, &line)) {}

 private:
  class CountingFile;
  std::unique_ptr<io::File> wrap(std::unique_ptr<io::File> file) override;

  const std::function<void(uint64_t bytes)> on_read_;
  const std::thread::id owner_ = std::this_thread::get_id();
  std::atomic<uint64_t> bytes_{0};
};

}  // namespace cli
