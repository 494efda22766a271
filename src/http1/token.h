// The tokens of RFC 9110 5.6.2, such as methods and field names.
#pragma once

#include <absl/strings/ascii.h>

#include <algorithm>
#include <string_view>

namespace http1 {

inline bool is_token(std::string_view text) {
  static constexpr std::string_view kMarks = "!#$%&'*+-.^_`|~";
  const auto is_token_char = [](char c) { return absl::ascii_isalnum(c) || kMarks.find(c) != kMarks.npos; };
  return !text.empty() && std::ranges::all_of(text, is_token_char);
}

}  // namespace http1
