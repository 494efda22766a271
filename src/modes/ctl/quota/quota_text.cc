#include "modes/ctl/quota/quota_text.h"

#include <absl/strings/ascii.h>

#include <algorithm>
#include <cmath>
#include <cstdlib>
#include <optional>

#include "base/json/writer.h"
#include "base/text/size_text.h"
#include "base/text/split.h"
#include "base/text/trimmed.h"
#include "cli/table.h"
#include "member/quota/definition.h"
#include "modes/ctl/print/readable.h"

namespace ctl {
namespace {

// --- input ---

std::string in_lower_case(std::string_view text) { return absl::AsciiStrToLower(std::string(base::trimmed(text))); }

// "12", "1.5", "1,000" or "1_000". A separator must precede exactly three digits, so that "1,5" is not read as 15.
// "0,500" is not a grouped number either.
std::optional<long double> parse_decimal(std::string text) {
  std::ranges::replace(text, '_', ',');
  const size_t point = std::min(text.find('.'), text.size());
  const std::vector<std::string> groups = base::split(std::string_view(text).substr(0, point), ',');
  const bool is_grouped = std::all_of(groups.begin() + 1, groups.end(), [](const auto& group) { return group.size() == 3; });
  if (!is_grouped || text.starts_with(',') || text.starts_with("0,") || text.find(',', point) != std::string::npos)
    return std::nullopt;
  std::erase(text, ',');
  char* end = nullptr;
  const long double number = std::strtold(text.c_str(), &end);
  if (text.empty() || *end != '\0') return std::nullopt;
  return number;
}

// A number with an optional multiplier, in lower case: "1.5 gi".
std::optional<long double> parse_quantity(std::string_view text) {
  constexpr std::string_view kMultipliers = "kmgtp";
  const size_t digits = std::min(text.find_first_not_of("0123456789.,_"), text.size());
  const std::optional<long double> number = parse_decimal(std::string(text.substr(0, digits)));
  const std::string_view unit = base::trimmed(text.substr(digits));
  // Without a multiplier, "50.000" is fifty thousand in many countries, and must not become a limit of 50.
  if (unit.empty() && digits > 4 && text[digits - 4] == '.') return std::nullopt;
  if (!number || unit.empty()) return number;
  const size_t power = kMultipliers.find(unit[0]);
  if (power == std::string_view::npos || (unit.size() > 1 && unit.substr(1) != "i")) return std::nullopt;
  return *number * std::pow(unit.size() > 1 ? 1024.0L : 1000.0L, static_cast<long double>(power + 1));
}

std::optional<long double> parse_byte_quantity(std::string_view text) {
  text = base::trimmed(text);
  if (text.ends_with('b')) text.remove_suffix(1);
  return parse_quantity(text);
}

base::Result<uint64_t> as_limit(std::optional<long double> number, const std::string& expected) {
  const auto invalid = [](const std::string& message) { return base::Status(base::Code::kInvalidArgument, message); };
  if (!number) return invalid("expected " + expected);
  if (*number < 1) return invalid("the limit must be at least 1; omit the flag for no limit");
  if (*number > static_cast<long double>(member::kQuotaLimitMax)) return invalid("the limit is too large");
  return static_cast<uint64_t>(std::round(*number));
}

// --- output ---

std::string quota_mode(const quotapb::State& quota) { return quota.definition().observe() ? "observe" : "enforce"; }

cli::Row quota_cells(const quotapb::State& quota) {
  const quotapb::Definition& limits = quota.definition();
  return {escape_name(limits.prefix()),
          base::size_text(quota.used_bytes()) + (limits.bytes() == 0 ? "" : " of " + base::size_text(limits.bytes())),
          base::size_text(quota.history_bytes()),
          std::to_string(quota.used_keys()) + (limits.keys() == 0 ? "" : " of " + std::to_string(limits.keys())),
          limits.write_rate() == 0 ? "unlimited" : base::size_text(limits.write_rate()) + "/s",
          quota_mode(quota),
          std::to_string(quota.exceeded())};
}

}  // namespace

base::Result<uint64_t> parse_quota_bytes(std::string_view text) {
  return as_limit(parse_byte_quantity(in_lower_case(text)), "a size such as 2GB, 512MiB or 1000000");
}

base::Result<uint64_t> parse_quota_keys(std::string_view text) {
  std::optional<long double> number = parse_quantity(in_lower_case(text));
  constexpr long double kRoundingError = 1e-6L;
  if (number && std::abs(*number - std::round(*number)) > kRoundingError) number.reset();
  return as_limit(number, "a whole number such as 1000000 or 50k");
}

base::Result<uint64_t> parse_quota_rate(std::string_view text) {
  constexpr std::pair<std::string_view, int> kPeriods[] = {{"s", 1},    {"sec", 1},     {"second", 1}, {"m", 60},
                                                           {"min", 60}, {"minute", 60}, {"h", 3600},   {"hour", 3600}};
  const std::string lower = in_lower_case(text);
  const size_t slash = lower.find('/');
  const std::string period(slash == std::string::npos ? "s" : base::trimmed(std::string_view(lower).substr(slash + 1)));
  const std::optional<long double> bytes = parse_byte_quantity(std::string_view(lower).substr(0, slash));
  std::optional<long double> rate;
  for (const auto& [name, seconds] : kPeriods) {
    if (bytes && name == period) rate = *bytes / seconds;
  }
  return as_limit(rate, "bytes per second, such as 5MB/s or 512KiB/s");
}

bool is_over_quota(const quotapb::State& quota) {
  const quotapb::Definition& limits = quota.definition();
  return (limits.bytes() != 0 && quota.used_bytes() > limits.bytes()) ||
         (limits.keys() != 0 && quota.used_keys() > limits.keys());
}

std::string quota_json(const quotapb::State& quota) {
  base::JsonWriter json(base::kTerminalJson);
  json.begin_object();
  json.bytes_field("prefix", quota.definition().prefix());
  json.field("bytes", quota.definition().bytes());
  json.field("keys", quota.definition().keys());
  json.field("write_rate", quota.definition().write_rate());
  json.field("mode", quota_mode(quota));
  json.field("used_bytes", quota.used_bytes());
  json.field("history_bytes", quota.history_bytes());
  json.field("used_keys", quota.used_keys());
  json.field("exceeded", quota.exceeded());
  return json.end_object().take();
}

std::string quotas_json(const QuotaStates& quotas) {
  base::JsonWriter json;
  json.begin_array();
  for (const quotapb::State& quota : quotas) json.raw(quota_json(quota));
  return json.end_array().take();
}

std::string quotas_text(const QuotaStates& quotas, Format format) {
  const cli::Row titles = {"prefix", "bytes", "history", "keys", "write rate", "mode", "exceeded"};
  std::vector<cli::Row> rows;
  for (const quotapb::State& quota : quotas) rows.push_back(quota_cells(quota));
  if (format == Format::kTable) return cli::draw_table(titles, rows);
  std::string text;
  for (const cli::Row& row : rows) {
    text += row[0];
    for (size_t i = 1; i < row.size(); ++i) text += (i == 1 ? "  " : ", ") + titles[i] + ": " + row[i];
    text += '\n';
  }
  return text;
}

}  // namespace ctl
