// The text of an errno value as Go prints it, which is C's text with a lower-case first letter: "connection refused".
#pragma once

#include <string>
#include <system_error>

namespace base {

inline std::string errno_text(int error) {
  std::string text = std::generic_category().message(error);
  if (!text.empty() && text[0] >= 'A' && text[0] <= 'Z') text[0] = static_cast<char>(text[0] - 'A' + 'a');
  return text;
}

}  // namespace base
