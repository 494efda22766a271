#include "base/text/quote.h"

#include <algorithm>
#include <array>
#include <cstdint>
#include <cstdio>

#include "base/text/utf8.h"

namespace base::flags {
namespace {

// Close to Go's unicode.IsPrint: controls, separators other than ' ', format characters and private use are not.
bool is_printable(uint32_t rune) {
  if (rune < 0x20 || (rune >= 0x7f && rune <= 0xa0) || rune == 0xad) return false;
  struct Range {
    uint32_t first, last;
  };
  static constexpr std::array kHidden{Range{0x600, 0x605},   Range{0x1680, 0x1680}, Range{0x180e, 0x180e},
                                      Range{0x2000, 0x200f}, Range{0x2028, 0x202f}, Range{0x205f, 0x206f},
                                      Range{0x3000, 0x3000}, Range{0xe000, 0xf8ff}, Range{0xfeff, 0xfeff},
                                      Range{0xfff9, 0xfffb}, Range{0xfffe, 0xffff}, Range{0xe0000, 0x10ffff}};
  return std::none_of(kHidden.begin(), kHidden.end(), [&](Range r) { return r.first <= rune && rune <= r.last; });
}

}  // namespace

std::string quote(std::string_view text) {
  std::string out = "\"";
  const auto escape = [&](const char* format, uint32_t value) {
    char buffer[16];
    std::snprintf(buffer, sizeof buffer, format, value);
    out += buffer;
  };
  while (!text.empty()) {
    const Rune rune = decode_rune(text);
    if (!rune.valid) {
      escape("\\x%02x", static_cast<uint8_t>(text[0]));
    } else if (rune.value == '"' || rune.value == '\\') {
      out += '\\';
      out += text[0];
    } else if (is_printable(rune.value)) {
      out += text.substr(0, rune.bytes);
    } else if (rune.value >= 7 && rune.value <= 13) {
      out += '\\';
      out += "abtnvfr"[rune.value - 7];
    } else if (rune.value < 0x20 || rune.value == 0x7f) {
      escape("\\x%02x", rune.value);
    } else if (rune.value < 0x10000) {
      escape("\\u%04x", rune.value);
    } else {
      escape("\\U%08x", rune.value);
    }
    text.remove_prefix(rune.bytes);
  }
  return out + "\"";
}

std::string quote_list(const std::vector<std::string>& texts) {
  std::string out = "[";
  for (const std::string& text : texts) out += (out.size() > 1 ? " " : "") + quote(text);
  return out + "]";
}

}  // namespace base::flags
