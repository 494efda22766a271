#include "base/text/shell_word.h"

#include <absl/strings/ascii.h>

#include <algorithm>

#include "base/bytes.h"
#include "base/text/utf8.h"

namespace base {

std::string hex_escaped(std::string_view bytes) {
  const std::string digits = hex_bytes(bytes);
  std::string out;
  out.reserve(digits.size() * 2);
  for (size_t i = 0; i < digits.size(); i += 2) out.append("\\x").append(digits, i, 2);
  return out;
}

std::string shell_word(const std::string& text) {
  const auto is_plain = [](char c) {
    return absl::ascii_isalnum(c) || std::string_view("_-+=,./:@%").find(c) != std::string::npos;
  };
  if (!text.empty() && std::ranges::all_of(text, is_plain)) return text;
  if (std::ranges::any_of(text, absl::ascii_iscntrl) || !valid_utf8(text)) return "$'" + hex_escaped(text) + "'";
  std::string quoted = "'";
  for (const char c : text) quoted += c == '\'' ? "'\\''" : std::string(1, c);
  return quoted + "'";
}

}  // namespace base
