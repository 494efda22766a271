// The tokens of RFC 9110 5.6.2, such as methods and field names.
#pragma once

#include <absl/strings/ascii.h>

#include <algorithm>
#include <string_view>

namespace http1 {

// Whether `text` is not empty and has only letters, digits and `marks`.
inline bool is_word_with(std::string_view marks, std::string_view text) {
  return !text.empty() &&
         std::ranges::all_of(text, [marks](char c) { return absl::ascii_isalnum(c) || marks.find(c) != marks.npos; });
}

inline bool is_token(std::string_view text) { return is_word_with("!#$%&'*+-.^_`|~", text); }

}  // namespace http1
