#include "modes/ctl/print/columns.h"

#include <algorithm>
#include <format>

namespace ctl {

std::string columns_text(const std::vector<cli::Row>& rows, size_t numbers) {
  constexpr size_t kPaddedWidthMax = 48;  // One long name must not widen every line.
  std::vector<size_t> widths(rows.at(0).size());
  for (const cli::Row& row : rows) {
    for (size_t i = 0; i < row.size(); ++i) widths[i] = std::max(widths[i], std::min(row[i].size(), kPaddedWidthMax));
  }
  std::string text;
  for (const cli::Row& row : rows) {
    for (size_t i = 0; i < row.size(); ++i) {
      const size_t padding = widths[i] - std::min(widths[i], row[i].size());
      if (i < numbers) text.append(padding, ' ');
      text += row[i];
      if (i + 1 < row.size()) text.append(2 + (i < numbers ? 0 : padding), ' ');
    }
    text += '\n';
  }
  return text;
}

std::string short_time(int64_t ms) {
  constexpr int64_t kMinute = 60, kHour = 60 * kMinute, kDay = 24 * kHour;
  const int64_t seconds = std::max<int64_t>(ms, 0) / 1000;
  if (seconds < 2 * kMinute) return std::format("{}s", seconds);
  if (seconds < 2 * kHour) return std::format("{}m", seconds / kMinute);
  return seconds < 2 * kDay ? std::format("{}h", seconds / kHour) : std::format("{}d", seconds / kDay);
}

}  // namespace ctl
