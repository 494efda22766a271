#include "base/bytes.h"

#include <algorithm>
#include <array>
#include <bit>

namespace base {

static_assert(std::endian::native == std::endian::little, "load_le* and the on-disk formats assume a little-endian host");

namespace {

constexpr char kHexDigits[] = "0123456789abcdef";
constexpr char kBase64Digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

constexpr std::array<int8_t, 256> make_base64_values() {
  std::array<int8_t, 256> values{};
  values.fill(-1);
  for (int i = 0; i < 64; ++i) values[static_cast<uint8_t>(kBase64Digits[i])] = static_cast<int8_t>(i);
  values['-'] = 62;
  values['_'] = 63;
  return values;
}
constexpr auto kBase64Values = make_base64_values();

// The two digits of each twelve bits.
constexpr auto kBase64Pairs = [] {
  std::array<std::array<char, 2>, 4096> pairs{};
  for (size_t i = 0; i < pairs.size(); ++i) pairs[i] = {kBase64Digits[i >> 6], kBase64Digits[i & 63]};
  return pairs;
}();

}  // namespace

std::string hex(uint64_t value) {
  char buffer[16];
  size_t at = sizeof buffer;
  do {
    buffer[--at] = kHexDigits[value & 15];
    value >>= 4;
  } while (value != 0);
  return std::string(buffer + at, sizeof buffer - at);
}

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
  if (text.empty() || text.size() > 16) return std::nullopt;
  uint64_t value = 0;
  for (char c : text) {
    const int digit = hex_digit(c);
    if (digit < 0) return std::nullopt;
    value = value << 4 | static_cast<uint64_t>(digit);
  }
  return value;
}

std::string hex_bytes(std::string_view bytes) {
  std::string out;
  out.reserve(bytes.size() * 2);
  for (char c : bytes) {
    out += kHexDigits[static_cast<uint8_t>(c) >> 4];
    out += kHexDigits[static_cast<uint8_t>(c) & 15];
  }
  return out;
}

void append_base64(std::string& out, std::string_view bytes) {
  const size_t at = out.size();
  out.resize(at + (bytes.size() + 2) / 3 * 4);
  char* to = out.data() + at;
  const auto* from = reinterpret_cast<const uint8_t*>(bytes.data());
  size_t left = bytes.size();
  for (; left >= 3; left -= 3, from += 3) {
    const uint32_t bits = uint32_t{from[0]} << 16 | uint32_t{from[1]} << 8 | from[2];
    std::memcpy(to, &kBase64Pairs[bits >> 12], 2);
    std::memcpy(to + 2, &kBase64Pairs[bits & 4095], 2);
    to += 4;
  }
  if (left > 0) {
    const uint32_t bits = uint32_t{from[0]} << 16 | (left == 2 ? uint32_t{from[1]} << 8 : 0);
    *to++ = kBase64Digits[bits >> 18];
    *to++ = kBase64Digits[bits >> 12 & 63];
    *to++ = left == 2 ? kBase64Digits[bits >> 6 & 63] : '=';
    *to = '=';
  }
}

std::string base64_encode(std::string_view bytes) {
  std::string out;
  append_base64(out, bytes);
  return out;
}

std::optional<std::string> base64_decode(std::string_view text) {
  for (int i = 0; i < 2 && !text.empty() && text.back() == '='; ++i) text.remove_suffix(1);
  if (text.size() % 4 == 1) return std::nullopt;
  std::string out(text.size() * 3 / 4, '\0');
  char* to = out.data();
  uint32_t bits = 0;
  int count = 0;  // of the digits in `bits`
  for (const char c : text) {
    const int8_t value = kBase64Values[static_cast<uint8_t>(c)];
    if (value < 0) return std::nullopt;
    bits = bits << 6 | static_cast<uint32_t>(value);
    if (++count < 4) continue;
    *to++ = static_cast<char>(bits >> 16);
    *to++ = static_cast<char>(bits >> 8);
    *to++ = static_cast<char>(bits);
    count = 0;
  }
  if (count >= 2) *to++ = static_cast<char>(bits >> (count == 2 ? 4 : 10));
  if (count == 3) *to = static_cast<char>(bits >> 2);
  return out;
}

}  // namespace base
