// Normalizes a path like Go's path.Clean("/" + path): removes double slashes, ".", ".." and a trailing slash. An empty path
// becomes "/", and ".." never leaves the root.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace base {

inline std::string clean_path(std::string_view path) {
  std::vector<std::string_view> parts;
  while (!path.empty()) {
    const size_t slash = path.find('/');
    const std::string_view part = path.substr(0, slash);
    path = slash == std::string_view::npos ? std::string_view() : path.substr(slash + 1);
    if (part == "..") {
      if (!parts.empty()) parts.pop_back();
    } else if (!part.empty() && part != ".") {
      parts.push_back(part);
    }
  }
  std::string out;
  for (const std::string_view part : parts) out.append("/").append(part);
  return out.empty() ? "/" : out;
}

}  // namespace base
