#include "modes/ctl/print/stamps.h"

#include <chrono>
#include <ctime>
#include <format>

#include "client/stamp_text.h"
#include "modes/ctl/print/readable.h"

namespace ctl {
namespace {

constexpr int kTmYearBase = 1900;

// The libraries' time zones ignore a rule such as TZ=JST-9.
std::tm local_time_of(std::time_t seconds) {
  std::tm local{};
  ::localtime_r(&seconds, &local);
  return local;
}

}  // namespace

std::string readable_time(const stamppb::Stamp& stamp) {
  if (stamp.unix_ms() == 0) return "-";
  const std::tm then = local_time_of(stamp.unix_ms() / 1000), now = local_time_of(std::time(nullptr));
  const std::string clock = std::format("{:02}:{:02}:{:02}", then.tm_hour, then.tm_min, then.tm_sec);
  if (then.tm_year == now.tm_year && then.tm_yday == now.tm_yday) return "today " + clock;
  const std::string year = then.tm_year == now.tm_year ? "" : std::format(" {}", kTmYearBase + then.tm_year);
  return std::format("{:%b} {}{} {}", std::chrono::month(static_cast<unsigned>(then.tm_mon) + 1), then.tm_mday, year, clock);
}

std::string readable_author(const stamppb::Stamp& stamp) {
  const std::string author = client::author_text(stamp);
  return !author.empty() ? escape_name(author) : stamp.kind() == stamppb::Stamp::ADDRESS ? "(hidden address)" : "-";
}

std::string stamp_suffix(const stamppb::Stamp& stamp) {
  std::string text = stamp.unix_ms() == 0 ? "" : ", " + readable_time(stamp);
  if (stamp.kind() == stamppb::Stamp::UNKNOWN) return text;
  return text + (stamp.kind() == stamppb::Stamp::LEASE_EXPIRY ? ", " : ", by ") + readable_author(stamp);
}

}  // namespace ctl
