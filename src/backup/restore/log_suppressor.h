// Suppresses log output during a replay: entries that failed in the cluster fail again, and their warnings would mislead.
#pragma once

#include <algorithm>

#include "base/log.h"

namespace backup {

class LogSuppressor {
 public:
  LogSuppressor() { base::log::set_level(std::max(before_, base::log::Level::kDPanic)); }
  ~LogSuppressor() { base::log::set_level(before_); }
  LogSuppressor(const LogSuppressor&) = delete;
  LogSuppressor& operator=(const LogSuppressor&) = delete;

 private:
  const base::log::Level before_ = base::log::level();
};

}  // namespace backup
