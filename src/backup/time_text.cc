#include "backup/time_text.h"

#include <absl/strings/ascii.h>
#include <absl/time/time.h>

#include <ctime>
#include <format>

#include "base/flags.h"

namespace backup {
namespace {

constexpr int64_t kYear10000Ms = 253'402'300'800'000;
constexpr int64_t kHoursPerDay = 24, kMsPerSecond = 1000;

std::string trimmed_lower(std::string_view text) {
  return absl::AsciiStrToLower(absl::StripAsciiWhitespace(std::string(text)));
}

// The libraries' time zones ignore a rule such as TZ=JST-9.
std::optional<int64_t> parse_time_of_day(std::string_view text, int64_t now_ms) {
  for (const char* format : {"%H:%M", "%H:%M:%E*S"}) {
    absl::Time time;
    if (!absl::ParseTime(format, std::string(text), &time, nullptr) || !text.contains(':')) continue;
    const int64_t ms = absl::ToUnixMillis(time);
    const std::time_t now = now_ms / kMsPerSecond;
    std::tm local{};
    ::localtime_r(&now, &local);
    const std::tm clock = absl::ToTM(time, absl::UTCTimeZone());
    local.tm_hour = clock.tm_hour;
    local.tm_min = clock.tm_min;
    local.tm_sec = clock.tm_sec;
    local.tm_isdst = -1;
    return std::mktime(&local) * kMsPerSecond + ms % kMsPerSecond;
  }
  return std::nullopt;
}

}  // namespace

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
  if (!duration.starts_with('-')) duration.insert(0, 1, '-');
  if (duration == "-0") return std::nullopt;  // Go's only duration without a unit
  // Go's durations have no unit for days.
  const bool in_days = duration.ends_with('d') && duration.find_first_not_of("-.0123456789") == duration.size() - 1;
  if (in_days) duration.back() = 'h';
  const base::Result<int64_t> ns = base::flags::parse_duration(duration);
  if (!ns.ok()) return std::nullopt;
  return now_ms + *ns / kNsPerMs * (in_days ? kHoursPerDay : 1);
}

base::Result<int64_t> parse_time_flag(std::string_view flag, std::string_view text, int64_t now_ms) {
  for (const std::optional<int64_t> ms :
       {parse_time(text), parse_relative_time(text, now_ms), parse_time_of_day(text, now_ms)}) {
    if (ms) return *ms;
  }
  return base::Status(base::Code::kInvalidArgument,
                      std::format("--{} is a time like 2026-12-18T03:00:00Z, 2026-12-18T08:30:00+0530, 14:05 (today) or 10m "
                                  "(ago), not \"{}\"",
                                  flag, text));
}

}  // namespace backup
