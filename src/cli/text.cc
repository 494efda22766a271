#include "cli/text.h"

#include <charconv>
#include <cstdio>
#include <cstdlib>

#include "base/bytes.h"
#include "base/text/quote.h"
#include "base/text/utf8.h"
#include "base/verify.h"

namespace cli {
namespace {

// Takes `count` digits from the front; false if there are fewer.
bool take_digits(std::string_view& text, size_t count, unsigned base, uint32_t& value) {
  if (text.size() < count) return false;
  value = 0;
  for (size_t i = 0; i < count; ++i) {
    const char c = text[i];
    unsigned digit = 99;
    if (c >= '0' && c <= '9') digit = static_cast<unsigned>(c - '0');
    if (c >= 'a' && c <= 'f') digit = static_cast<unsigned>(c - 'a') + 10;
    if (c >= 'A' && c <= 'F') digit = static_cast<unsigned>(c - 'A') + 10;
    if (digit >= base) return false;
    value = value * base + digit;
  }
  text.remove_prefix(count);
  return true;
}

// One escape sequence, `text` behind the backslash.
bool take_escape(std::string_view& text, std::string& out) {
  if (text.empty()) return false;
  const char kind = text[0];
  uint32_t value = 0;
  if (kind >= '0' && kind <= '7') {
    if (!take_digits(text, 3, 8, value) || value > 255) return false;
    out += static_cast<char>(value);
    return true;
  }
  text.remove_prefix(1);
  switch (kind) {
    case 'a': out += '\a'; return true;
    case 'b': out += '\b'; return true;
    case 'f': out += '\f'; return true;
    case 'n': out += '\n'; return true;
    case 'r': out += '\r'; return true;
    case 't': out += '\t'; return true;
    case 'v': out += '\v'; return true;
    case '\\': out += '\\'; return true;
    case '"': out += '"'; return true;
    case 'x':
      if (!take_digits(text, 2, 16, value)) return false;
      out += static_cast<char>(value);
      return true;
    case 'u':
    case 'U':
      if (!take_digits(text, kind == 'u' ? 4 : 8, 16, value)) return false;
      if (value > 0x10ffff || (value >= 0xd800 && value < 0xe000)) return false;
      base::append_utf8(out, value);
      return true;
    default: return false;
  }
}

}  // namespace

base::Result<std::string> unquote(std::string_view literal) {
  const base::Status wrong(base::Code::kInvalidArgument, "invalid syntax");
  if (literal.size() < 2 || literal.front() != literal.back()) return wrong;
  const char quote = literal.front();
  std::string_view inside = literal.substr(1, literal.size() - 2);
  std::string out;
  if (quote == '`') {
    if (inside.find('`') != std::string_view::npos) return wrong;
    for (const char c : inside) {
      if (c != '\r') out += c;
    }
    return out;
  }
  if (quote != '"') return wrong;
  while (!inside.empty()) {
    const char c = inside[0];
    inside.remove_prefix(1);
    if (c == '"' || c == '\n') return wrong;
    if (c != '\\') {
      out += c;
    } else if (!take_escape(inside, out)) {
      return wrong;
    }
  }
  return out;
}

base::Result<uint64_t> parse_hex_id(std::string_view text) {
  uint64_t value = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value, 16);
  const char* why = nullptr;
  if (error == std::errc::result_out_of_range) why = "value out of range";
  if (error == std::errc::invalid_argument || end != text.data() + text.size()) why = "invalid syntax";
  if (why == nullptr) return value;
  return base::Status(base::Code::kInvalidArgument, "strconv.ParseUint: parsing " + base::flags::quote(text) + ": " + why);
}

}  // namespace cli
