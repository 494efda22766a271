// Strips white space, or other characters, from both ends of a string. Abseil strips only white space, and in Debian 12 it
// neither takes nor returns a std::string_view.
#pragma once

#include <string_view>

namespace base {

inline std::string_view trimmed(std::string_view text, std::string_view space = " \t\n\v\f\r") {
  const size_t first = text.find_first_not_of(space);
  if (first == std::string_view::npos) return {};
  return text.substr(first, text.find_last_not_of(space) - first + 1);
}

}  // namespace base
