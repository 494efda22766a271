// Suppresses log output during a replay: entries that failed in the cluster fail again, and their warnings would mislead.
#pragma once

#include <algorithm>

#include "base/log.h"

namespace backup {

class LogSuppressor {
 public:
  LogSuppressor() { base::log::set_level(std::max(previous_level_, base::log::Level::kDPanic)); }
  ~LogSuppressor() { base::log::set_level(previous_level_); }
  LogSuppressor(const LogSuppressor&) = delete;
  LogSuppressor& operator=(const LogSuppressor&) = delete;

 private:
  const base::log::Level previous_level_ = base::log::level();
};

}  // namespace backup
