// Recognizes space that was reserved but never written, of which a WAL segment has megabytes. Pure.
#pragma once

#include <string_view>

namespace io {

// Comparing the bytes with themselves, shifted by one, is many times faster than a loop over them.
inline bool is_all_zeros(std::string_view bytes) {
  return bytes.empty() || (bytes.front() == '\0' && bytes.starts_with(bytes.substr(1)));
}

}  // namespace io
