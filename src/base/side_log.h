// A log beside the main one, for complete lines that its owner formats. It has its own outputs, rotation and writing threads.
// Its files are not readable by other users, and are created again if they are moved or deleted. Any thread.
//
// Each output has its own queue, and loses a line if that is full or the write fails. Every loss is counted, and the main log
// has a warning with the cause, at most once per kWarningInterval and output.
#pragma once

#include <chrono>
#include <memory>
#include <string>
#include <string_view>

#include "base/log.h"

namespace base::log {

class SideLog {
 public:
  static constexpr size_t kQueueLinesMax = 8192;
  static constexpr size_t kQueueBytesMax = 32 << 20;
  static constexpr std::chrono::seconds kWarningInterval{60};

  // `name` starts the warning: "audit log". Ignores the level and console options. Errors: as configure().
  static Result<std::unique_ptr<SideLog>> open(std::string name, const Options& options,
                                               size_t queue_bytes_max = kQueueBytesMax);
  // Waits at most two seconds for the queue to drain.
  ~SideLog();
  SideLog(const SideLog&) = delete;
  SideLog& operator=(const SideLog&) = delete;

  // `line` has no newline. Never blocks.
  void write(std::string_view line);
  uint64_t lines_dropped() const;

 private:
  struct Pipeline;
  explicit SideLog(std::unique_ptr<Pipeline> pipeline);
  std::unique_ptr<Pipeline> pipeline_;
};

}  // namespace base::log
