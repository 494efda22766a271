// Times as the backup commands print and accept them. Pure, but for the local time zone.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "base/status.h"
#include "base/text/utc_time.h"

namespace backup {

inline constexpr int64_t kNsPerMs = 1'000'000;
inline int64_t unix_ms(const base::Clock& clock) { return clock.unix_ns() / kNsPerMs; }
constexpr int64_t to_ms(base::Duration time) { return time.count() / kNsPerMs; }

inline std::string time_text(int64_t unix_ms) { return base::utc_time_text(unix_ms); }
// "revision 7 (2026-12-18T03:00:00.250Z)".
std::string revision_text(int64_t revision, int64_t unix_ms);

// Parses RFC 3339, also with a blank for the T and with an offset like +0530. The zone is required and the date must exist.
std::optional<int64_t> parse_time(std::string_view text);
// Parses "now", or how long before `now_ms`: "10m", "1h30m" or "2d", each also with a minus sign.
std::optional<int64_t> parse_relative_time(std::string_view text, int64_t now_ms);
// Either of those, or a local time of the day of `now_ms`: "14:05" or "14:05:30". kInvalidArgument, naming the flag.
base::Result<int64_t> parse_time_flag(std::string_view flag, std::string_view text, int64_t now_ms);

}  // namespace backup
