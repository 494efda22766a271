#include "modes/server/spelling.h"

#include <absl/strings/ascii.h>
#include <absl/strings/str_join.h>

#include <algorithm>
#include <charconv>
#include <cmath>
#include <format>
#include <vector>

#include "base/flags.h"
#include "base/text/split.h"
#include "base/text/trimmed.h"

namespace cli {
namespace {

struct Quantity {
  double number = 0;
  std::string unit;  // in lower case; "?" if the text does not begin with a number
};

Quantity read_quantity(std::string_view text) {
  Quantity quantity{0, "?"};
  const auto [end, error] = std::from_chars(text.begin(), text.end(), quantity.number, std::chars_format::fixed);
  if (error == std::errc())
    quantity.unit = absl::AsciiStrToLower(std::string(base::trimmed(std::string_view(end, text.end()))));
  return quantity;
}

// "4GB" is 4 * 1000^3, and "4GiB" 4 * 1024^3.
std::string as_bytes(std::string_view text) {
  auto [number, unit] = read_quantity(text);
  if (unit.ends_with('b')) unit.pop_back();
  const bool is_binary = unit.ends_with('i');
  const size_t power = unit.size() == (is_binary ? 2 : 1) ? std::string_view("kmgt").find(unit[0]) : std::string_view::npos;
  if (power == std::string_view::npos) return {};
  return std::format("{:.0f}", number * std::pow(is_binary ? 1024 : 1000, power + 1));
}

// "48h" for "2d", and "5m" for "5 min"; empty for anything but a number with one unit.
std::string as_duration(std::string_view text) {
  struct Unit {
    std::string_view name;
    double factor;
    char suffix;
  };
  static constexpr Unit kUnits[] = {
      {"seconds", 1, 's'}, {"minutes", 1, 'm'}, {"hours", 1, 'h'}, {"days", 24, 'h'}, {"weeks", 168, 'h'}};
  const auto [number, unit] = read_quantity(text);
  const auto* const found = std::ranges::find_if(kUnits, [&unit](const Unit& one) { return one.name.starts_with(unit); });
  return unit.empty() || found == std::end(kUnits) ? std::string() : std::format("{}{}", number * found->factor, found->suffix);
}

// What `word` may have meant. The flag's own parser chooses among these.
std::vector<std::string> readings_of(const ServerFlag& flag, std::string_view word) {
  const std::string lower = absl::AsciiStrToLower(std::string(base::trimmed(word)));
  if (flag.binding.is_boolean) {
    const bool is_on = lower == "yes" || lower == "on" || lower == "y",
               is_off = lower == "no" || lower == "off" || lower == "n";
    return {is_on ? "true" : is_off ? "false" : lower};
  }
  if (flag.binding.go_type == "time.Duration") return {lower, as_duration(lower), lower + "s"};
  if (flag.name.ends_with("-urls")) return {};
  std::vector<std::string> readings = {lower};
  if (flag.name.ends_with("bytes") || flag.name.contains("memory")) readings.push_back(as_bytes(lower));
  const base::Result<int64_t> ns = base::flags::parse_duration(lower);
  if (ns.ok() && *ns >= 1'000'000 && (flag.name == "heartbeat-interval" || flag.name == "election-timeout")) {
    readings.push_back(std::to_string(*ns / 1'000'000));
  }
  return readings;
}

// Empty if no reading is valid.
std::string valid_reading(const ServerFlag& flag, std::string_view word) {
  cluster::Config scratch = cluster::Config::defaults();
  for (const std::string& reading : readings_of(flag, word)) {
    if (!reading.empty() && flag.binding.from_word(scratch, reading).ok()) return reading;
  }
  return {};
}

std::string example_of(const ServerFlag& flag) {
  // To guess the scheme could turn TLS off.
  if (flag.name.ends_with("-urls"))
    return std::format("Each of {} is https://HOST:PORT, or http://HOST:PORT without TLS\n", flag.name);
  const std::string_view shown = base::trimmed(flag.shown_default, " '");
  return shown.empty() ? std::format("`etcd --help` describes --{}\n", flag.name)
                       : std::format("For example, the default of {} is {}\n", flag.name, shown);
}

}  // namespace

std::string spelling_of_retention(const cluster::Config& config) {
  const std::string& text = config.auto_compaction_retention_text;
  if (text.empty() || base::flags::parse_uint(text).ok() || base::flags::parse_duration(text).ok()) return {};
  if (config.auto_compaction_mode_text == "revision") {
    return "With auto-compaction-mode=revision, auto-compaction-retention is a number of revisions, such as 10000\n";
  }
  const std::string duration = as_duration(text);
  return duration.empty() ? "auto-compaction-retention is a duration, such as 30m or 36h\n"
                          : std::format("Did you mean auto-compaction-retention={}?\n", duration);
}

std::string spelling_of_word(const ServerFlag& flag, std::string_view word) {
  const std::string reading = valid_reading(flag, word);
  return reading.empty() ? example_of(flag) : std::format("Did you mean {}={}?\n", flag.name, reading);
}

std::string spelling_in_file(const ServerFlag& flag, const YamlValue& value) {
  using base::flags::quote;
  const std::string_view key = flag.file_key.substr(flag.file_key.rfind('.') + 1);
  std::vector<std::string> items;
  std::string text;
  if (flag.binding.go_type.starts_with("[]") && !value.text.empty()) {
    for (const std::string& item : base::split(value.text, ',')) items.push_back(quote(base::trimmed(item)));
    text = "[" + absl::StrJoin(items, ", ") + "]";
  } else if (flag.binding.go_type == "string" && value.kind == YamlValue::Kind::kList) {
    for (const YamlValue::Shared& item : value.items) items.push_back(item->text);
    text = quote(absl::StrJoin(items, ","));
  } else if (flag.binding.go_type == "string" && value.kind != YamlValue::Kind::kString) {
    // The text of such a value is not what was written: 007 has become 7.
    return std::format("Put the value in line {} in quotes, as in {}: \"1\"\n", value.line, key);
  } else if (!value.text.empty()) {
    text = valid_reading(flag, value.text);
  }
  return text.empty() ? example_of(flag) : std::format("Did you mean this in line {}?\n  {}: {}\n", value.line, key, text);
}

}  // namespace cli
