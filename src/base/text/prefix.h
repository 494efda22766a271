// The end of the key range of a prefix.
#pragma once

#include <string>
#include <string_view>

namespace base {

// The smallest key greater than all keys with `prefix`, or empty if there is none.
inline std::string end_of_prefix(std::string_view prefix) {
  const size_t last = prefix.find_last_not_of('\xff');
  std::string end(prefix.substr(0, last == std::string_view::npos ? 0 : last + 1));
  if (!end.empty()) ++end.back();
  return end;
}

}  // namespace base
