#include "base/flags.h"

#include <algorithm>
#include <cctype>
#include <charconv>
#include <utility>

#include "base/text/quote.h"
#include "base/text/take.h"

namespace base::flags {
namespace {

Status invalid(std::string text) { return Status(Code::kInvalidArgument, std::move(text)); }

Status integer_out_of_range() { return Status(Code::kOutOfRange, "value out of range"); }

// Removes a sign, and returns it as a factor.
int64_t take_sign(std::string_view& text) { return !take_prefix(text, "+") && take_prefix(text, "-") ? -1 : 1; }

int take_radix(std::string_view& text) {
  if (take_prefix(text, "0x") || take_prefix(text, "0X")) return 16;
  if (take_prefix(text, "0o") || take_prefix(text, "0O")) return 8;
  if (take_prefix(text, "0b") || take_prefix(text, "0B")) return 2;
  return text.starts_with('0') ? 8 : 10;
}

struct DurationUnit {
  std::string_view name;
  int64_t ns;
};
constexpr DurationUnit kDurationUnits[] = {
    {"ns", 1},         {"us", 1'000},        {"\u00b5s", 1'000},    {"\u03bcs", 1'000},
    {"ms", 1'000'000}, {"s", 1'000'000'000}, {"m", 60'000'000'000}, {"h", 3'600'000'000'000}};

// 0.DIGITS of a unit. Exact arithmetic would sometimes differ from etcd's result by a nanosecond.
int64_t fraction_ns(std::string_view digits, int64_t unit_ns) {
  uint64_t numerator = 0;
  double denominator = 1;
  for (const char digit : digits) {
    if (numerator > INT64_MAX / 10) break;
    numerator = numerator * 10 + static_cast<uint64_t>(digit - '0');
    denominator *= 10;
  }
  return static_cast<int64_t>(static_cast<double>(numerator) * (static_cast<double>(unit_ns) / denominator));
}

}  // namespace

Result<bool> parse_bool(std::string_view text) {
  for (const char* yes : {"1", "t", "T", "true", "TRUE", "True"}) {
    if (text == yes) return true;
  }
  for (const char* no : {"0", "f", "F", "false", "FALSE", "False"}) {
    if (text == no) return false;
  }
  return invalid("parse error");
}

Result<uint64_t> parse_uint(std::string_view text, int bits) {
  const bool has_stray_underscore = text.starts_with('_') || text.ends_with('_') || text.find("__") != text.npos;
  const int radix = take_radix(text);
  std::string digits(text);
  std::erase(digits, '_');
  uint64_t value = 0;
  const auto [end, error] = std::from_chars(digits.data(), digits.data() + digits.size(), value, radix);
  if (error == std::errc::result_out_of_range || value > UINT64_MAX >> (64 - bits)) return integer_out_of_range();
  if (error != std::errc() || end != digits.data() + digits.size() || has_stray_underscore) return invalid("parse error");
  return value;
}

Result<int64_t> parse_int(std::string_view text) {
  const int64_t sign = take_sign(text);
  const Result<uint64_t> magnitude = parse_uint(text);
  if (!magnitude.ok()) return magnitude.status();
  int64_t value = 0;
  if (__builtin_mul_overflow(*magnitude, sign, &value)) return integer_out_of_range();
  return value;
}

std::string_view strconv_reason(const Status& error) {
  return error.code() == Code::kOutOfRange ? error.text() : "invalid syntax";
}

// absl::ParseDuration accepts "inf", lacks the micro sign, rounds differently and gives no reason for a refusal.
Result<int64_t> parse_duration(std::string_view text) {
  const auto refuse = [text](const std::string& why) { return invalid("time: " + why + " duration " + quote(text)); };
  const int64_t sign = take_sign(text);
  int64_t sum_ns = 0;
  if (text == "0") return sum_ns;
  do {
    const std::string_view whole = take_while(text, kDecimalDigits);
    const std::string_view fraction = take_prefix(text, ".") ? take_while(text, kDecimalDigits) : "";
    const std::string_view name = take_until(text, ".0123456789");
    uint64_t count = 0;
    const std::errc error = std::from_chars(whole.data(), whole.data() + whole.size(), count).ec;
    if (whole.empty() ? fraction.empty() : error != std::errc()) return refuse("invalid");
    const DurationUnit* const unit = std::ranges::find(kDurationUnits, name, &DurationUnit::name);
    if (unit == std::end(kDurationUnits)) {
      return refuse(name.empty() ? "missing unit in" : "unknown unit " + quote(name) + " in");
    }
    int64_t whole_ns = 0;
    if (__builtin_mul_overflow(count, sign * unit->ns, &whole_ns) || __builtin_add_overflow(sum_ns, whole_ns, &sum_ns) ||
        __builtin_add_overflow(sum_ns, sign * fraction_ns(fraction, unit->ns), &sum_ns)) {
      return refuse("invalid");
    }
  } while (!text.empty());
  return sum_ns;
}

std::string environment_name(std::string_view prefix, std::string_view flag) {
  std::string name = std::string(prefix) + "_";
  for (const char c : flag) name += c == '-' ? '_' : static_cast<char>(std::toupper(static_cast<unsigned char>(c)));
  return name;
}

}  // namespace base::flags
