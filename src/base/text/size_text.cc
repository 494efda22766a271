#include "base/text/size_text.h"

#include <fmt/format.h>

#include <array>
#include <cmath>

namespace base {

std::string size_text(uint64_t bytes) {
  constexpr std::array kUnits{"B", "kB", "MB", "GB", "TB", "PB", "EB"};
  if (bytes < 10) return std::to_string(bytes) + " B";
  const auto size = static_cast<double>(bytes);
  const double exponent = std::floor(std::log(size) / std::log(1000.0));
  const double value = std::floor(size / std::pow(1000.0, exponent) * 10 + 0.5) / 10;
  return fmt::format("{:.{}f} {}", value, value < 10 ? 1 : 0, kUnits[static_cast<size_t>(exponent)]);
}

}  // namespace base
