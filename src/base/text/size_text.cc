#include "base/text/size_text.h"

#include <format>

namespace base {

std::string size_text(uint64_t bytes) {
  uint64_t unit = 1000;
  if (bytes < unit) return std::format("{} B", bytes);
  const char* prefix = "kMGTPE";
  for (; bytes / unit >= 1000; unit *= 1000) ++prefix;
  // etcd's figures are rounded twice: to tenths, half up, and from 10 on to a whole number, half to even.
  const uint64_t tenths = (bytes / (unit / 20) + 1) / 2;
  return std::format("{:.{}f} {}B", static_cast<double>(tenths) / 10, tenths < 100 ? 1 : 0, *prefix);
}

}  // namespace base
