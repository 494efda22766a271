// Times in RFC 3339. Pure.
#pragma once

#include <absl/time/time.h>

#include <cstdint>
#include <string>

namespace base {

// "2026-12-18T03:00:00.250Z".
inline std::string utc_time_text(int64_t unix_ms) {
  return absl::FormatTime("%Y-%m-%dT%H:%M:%E3SZ", absl::FromUnixMillis(unix_ms), absl::UTCTimeZone());
}

}  // namespace base
