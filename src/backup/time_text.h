// Times as the backup commands print and accept them. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/clock.h"

namespace backup {

inline constexpr int64_t kNsPerMs = 1'000'000;
inline int64_t unix_ms(const base::Clock& clock) { return clock.unix_ns() / kNsPerMs; }
constexpr int64_t to_ms(base::Duration time) { return time.count() / kNsPerMs; }

// "2026-12-18T03:00:00.250Z".
std::string time_text(int64_t unix_ms);
// "revision 7 (2026-12-18T03:00:00.250Z)".
std::string revision_text(int64_t revision, int64_t unix_ms);

// Parses RFC 3339, also with a blank for the T and with an offset like +0530. The zone is required and the date must exist.
std::optional<int64_t> parse_time(std::string_view text);
// Parses "now", or a negative duration like "-10m", "-1h30m" or "-2d", relative to `now_ms`.
std::optional<int64_t> parse_relative_time(std::string_view text, int64_t now_ms);

}  // namespace backup
