// Plain columns for a terminal.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "cli/table.h"

namespace ctl {

// The first row has the titles. The first `numbers` columns are aligned to the right, and the others to the left.
std::string columns_text(const std::vector<cli::Row>& rows, size_t numbers);
// "45s", "12m", "3h" or "20d", rounded down.
std::string short_time(int64_t ms);

}  // namespace ctl
