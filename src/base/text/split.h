// The parts of a list in one word, as Go's strings.Split gives them: "" is one empty part, and n separators make n + 1 parts.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace base {

// absl::StrSplit for a std::string_view, which it does not take in Debian 12.
std::vector<std::string> split(std::string_view text, char separator);

}  // namespace base
