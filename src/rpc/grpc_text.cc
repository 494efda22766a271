#include "rpc/grpc_text.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <cstdint>

#include "base/bytes.h"
#include "base/text/percent.h"
#include "base/text/utf8.h"

namespace rpc {

using base::Code;
using base::Duration;
using base::Result;
using base::Status;

namespace {

constexpr size_t kTimeoutDigitsMax = 8;

struct Unit {
  char letter;
  int64_t ns;
};
constexpr std::array<Unit, 6> kUnits = {{{'n', 1},
                                         {'u', 1000},
                                         {'m', 1000000},
                                         {'S', 1000000000},
                                         {'M', 60 * int64_t{1000000000}},
                                         {'H', 3600 * int64_t{1000000000}}}};

bool printable(unsigned char c) { return c >= ' ' && c <= '~'; }

// Length of the UTF-8 sequence at the front of `text`; 0 when it is not one (overlong, surrogate, out of range, cut).
size_t utf8_length(std::string_view text) {
  const base::Rune rune = base::decode_rune(text);
  return rune.valid ? rune.bytes : 0;
}

}  // namespace

Result<Duration> parse_timeout(std::string_view text) {
  const auto invalid = [text](const std::string& why) {
    return Status(Code::kInternal, "transport: timeout " + why + ": " + quote(text));
  };
  if (text.size() > kTimeoutDigitsMax + 1) return invalid("string is too long");
  if (text.size() <= 1) return invalid("string is too short");
  const auto unit = std::ranges::find(kUnits, text.back(), &Unit::letter);
  if (unit == kUnits.end()) return invalid("unit is not recognized");
  uint32_t count = 0;
  if (std::from_chars(text.data(), &text.back(), count).ptr != &text.back()) {
    return Status(Code::kInternal, "strconv.ParseUint: parsing " + quote(text.substr(0, text.size() - 1)) + ": invalid syntax");
  }
  int64_t ns = 0;
  return __builtin_mul_overflow(unit->ns, int64_t{count}, &ns) ? Duration::max() : Duration(ns);
}

std::string format_timeout(Duration timeout) {
  const int64_t ns = timeout.count() > 0 ? timeout.count() : 0;
  for (const Unit& unit : kUnits) {
    const int64_t count = ns / unit.ns + (ns % unit.ns != 0 ? 1 : 0);
    if (count < 100000000) return std::to_string(count) + unit.letter;
  }
  return "99999999H";
}

std::string encode_message(std::string_view text) {
  std::string out;
  out.reserve(text.size());
  while (!text.empty()) {
    const auto c = static_cast<unsigned char>(text[0]);
    const size_t size = utf8_length(text);
    if (size == 1 && printable(c) && c != '%') {
      out += text[0];
    } else if (size == 0) {
      out += "%EF%BF%BD";
    } else {
      out += base::percent_encoded(text.substr(0, size));
    }
    text.remove_prefix(size == 0 ? 1 : size);
  }
  return out;
}

std::optional<std::string> content_subtype(std::string_view content_type) {
  const size_t separator = content_type.find_first_of("+;", kGrpcContentType.size());
  if (content_type.substr(0, separator) != kGrpcContentType) return std::nullopt;
  return separator == std::string_view::npos ? std::string() : std::string(content_type.substr(separator + 1));
}

std::string content_type(std::string_view subtype) {
  std::string type(kGrpcContentType);
  if (!subtype.empty()) type.append("+").append(subtype);
  return type;
}

std::optional<std::string> decode_binary(std::string_view text, size_t* bad_at) {
  if (text.find_first_of("-_") == std::string_view::npos) {  // Go takes the standard alphabet only.
    auto decoded = base::base64_decode(text);
    if (decoded) return decoded;
  }
  *bad_at = 0;
  const auto good = [](char c) {
    return (c >= 'A' && c <= 'Z') || (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '+' || c == '/';
  };
  while (*bad_at < text.size() && good(text[*bad_at])) ++*bad_at;
  if (*bad_at == text.size()) *bad_at -= text.size() % 4;  // Cut short: where the last group begins.
  return std::nullopt;
}

}  // namespace rpc
