#include "backup/time_text.h"

#include <absl/strings/ascii.h>
#include <absl/time/time.h>

#include "base/flags.h"

namespace backup {
namespace {

constexpr int64_t kYear10000Ms = 253'402'300'800'000;
constexpr int64_t kHoursPerDay = 24;

std::string trimmed_lower(std::string_view text) {
  return absl::AsciiStrToLower(absl::StripAsciiWhitespace(std::string(text)));
}

}  // namespace

std::string time_text(int64_t unix_ms) {
  return absl::FormatTime("%Y-%m-%dT%H:%M:%E3SZ", absl::FromUnixMillis(unix_ms), absl::UTCTimeZone());
}

std::string revision_text(int64_t revision, int64_t unix_ms) {
  return "revision " + std::to_string(revision) + " (" + time_text(unix_ms) + ")";
}

std::optional<int64_t> parse_time(std::string_view text) {
  // A blank in a format matches any number of blanks.
  for (const char* format : {"%Y-%m-%d%ET%H:%M:%E*S %Ez", "%Y-%m-%d %H:%M:%E*S %Ez"}) {
    absl::Time time;
    if (!absl::ParseTime(format, std::string(text), &time, nullptr)) continue;
    const int64_t ms = absl::ToUnixMillis(time);
    if (ms >= 0 && ms < kYear10000Ms) return ms;
  }
  return std::nullopt;
}

std::optional<int64_t> parse_relative_time(std::string_view text, int64_t now_ms) {
  std::string duration = trimmed_lower(text);
  if (duration == "now") return now_ms;
  if (!duration.starts_with('-')) return std::nullopt;
  // Go's durations have no unit for days.
  const bool in_days = duration.ends_with('d') && duration.find_first_not_of("-.0123456789") == duration.size() - 1;
  if (in_days) duration.back() = 'h';
  const base::Result<int64_t> ns = base::flags::parse_duration(duration);
  if (!ns.ok()) return std::nullopt;
  return now_ms + *ns / kNsPerMs * (in_days ? kHoursPerDay : 1);
}

}  // namespace backup
