// Recognizes UTF-16, so that a program that reads UTF-8 can name it in its error. Pure.
#pragma once

#include <string_view>

namespace base {

// Whether a text that begins so is UTF-16, as some programs on Windows write it.
inline bool is_utf16(std::string_view text) {
  return text.starts_with("\xff\xfe") || text.starts_with("\xfe\xff") || text.substr(0, 2).find('\0') != text.npos;
}

}  // namespace base
