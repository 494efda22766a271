// Raises the log level while a test provokes warnings or errors on purpose.
#pragma once

#include "base/log.h"

// Errors are still logged.
class QuietLog {
 public:
  explicit QuietLog(base::log::Level level = base::log::Level::kError) { base::log::set_level(level); }
  ~QuietLog() { base::log::set_level(before_); }

 private:
  const base::log::Level before_ = base::log::level();
};

struct SilentLog : QuietLog {
  SilentLog() : QuietLog(base::log::Level::kFatal) {}
};
