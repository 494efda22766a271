#include "base/bytes.h"

#include <absl/strings/escaping.h>
#include <absl/strings/str_cat.h>

#include <algorithm>
#include <bit>
#include <charconv>

namespace base {

static_assert(std::endian::native == std::endian::little, "load_le* and the on-disk formats assume a little-endian host");

std::string hex(uint64_t value) { return absl::StrCat(absl::Hex(value)); }

std::string padded_hex(uint64_t value, size_t digits_min) {
  std::string text = hex(value);
  if (text.size() < digits_min) text.insert(text.begin(), digits_min - text.size(), '0');
  return text;
}

std::string signed_hex(int64_t value, size_t width_min) {
  const auto bits = static_cast<uint64_t>(value);
  if (value >= 0) return padded_hex(bits, width_min);
  return '-' + padded_hex(0 - bits, std::max<size_t>(width_min, 1) - 1);
}

int hex_digit(char c) {
  if (c >= '0' && c <= '9') return c - '0';
  if (c >= 'a' && c <= 'f') return c - 'a' + 10;
  if (c >= 'A' && c <= 'F') return c - 'A' + 10;
  return -1;
}

std::optional<uint64_t> parse_hex(std::string_view text) {
  uint64_t value = 0;
  const auto [end, error] = std::from_chars(text.begin(), text.end(), value, 16);
  return text.size() <= 16 && error == std::errc() && end == text.end() ? std::optional(value) : std::nullopt;
}

std::string hex_bytes(std::string_view bytes) { return absl::BytesToHexString({bytes.data(), bytes.size()}); }

void append_base64(std::string& out, std::string_view bytes) { out += base64_encode(bytes); }

std::string base64_encode(std::string_view bytes) { return absl::Base64Escape({bytes.data(), bytes.size()}); }

std::optional<std::string> base64_decode(std::string_view text) {
  for (int i = 0; i < 2 && text.ends_with('='); ++i) text.remove_suffix(1);
  std::string out;
  if (!absl::Base64Unescape({text.data(), text.size()}, &out)) {
    std::string standard(text);
    std::ranges::replace(standard, '-', '+');
    std::ranges::replace(standard, '_', '/');
    if (!absl::Base64Unescape(standard, &out)) return std::nullopt;
  }
  // Abseil skips white space and takes dots for padding. Either makes the result shorter.
  if (text.size() % 4 == 1 || out.size() != text.size() * 3 / 4) return std::nullopt;
  return out;
}

}  // namespace base
