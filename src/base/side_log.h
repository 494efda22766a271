// Additional logs, such as the audit log, whose owner formats the lines.
#pragma once

#include <memory>
#include <string_view>

#include "base/log.h"

namespace base::log {

// Has its own outputs, rotation and writer thread. When more than kQueueLinesMax lines are queued, the oldest are dropped and
// counted. Thread-safe.
class SideLog {
 public:
  static constexpr size_t kQueueLinesMax = 8192;

  // Ignores the level and console options. Errors are those of configure().
  static Result<std::unique_ptr<SideLog>> open(const Options& options);
  // Waits up to two seconds for queued lines to be written.
  ~SideLog();
  SideLog(const SideLog&) = delete;
  SideLog& operator=(const SideLog&) = delete;

  // `line` has no trailing newline.
  void write(std::string_view line);
  uint64_t lines_dropped() const;

 private:
  struct Pipeline;
  explicit SideLog(std::unique_ptr<Pipeline> pipeline);
  std::unique_ptr<Pipeline> pipeline_;
};

}  // namespace base::log
