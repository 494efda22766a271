// Removes a run of characters from the front of a view, and returns it. The run may be empty.
#pragma once

#include <string_view>

namespace base {

inline constexpr std::string_view kDecimalDigits = "0123456789";

inline std::string_view take_while(std::string_view& text, std::string_view characters) {
  const std::string_view run = text.substr(0, text.find_first_not_of(characters));
  text.remove_prefix(run.size());
  return run;
}

inline std::string_view take_until(std::string_view& text, std::string_view delimiters) {
  const std::string_view run = text.substr(0, text.find_first_of(delimiters));
  text.remove_prefix(run.size());
  return run;
}

// Removes `prefix` if `text` starts with it. absl::ConsumePrefix takes no std::string_view in Debian 12.
inline bool take_prefix(std::string_view& text, std::string_view prefix) {
  if (!text.starts_with(prefix)) return false;
  text.remove_prefix(prefix.size());
  return true;
}

}  // namespace base
