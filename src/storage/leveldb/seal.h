// A row that only an engine on disk keeps in a special way: any later write, by whoever opens the store, erases it, unless it
// puts it again. So what was said of the store when it was put holds for as long as it is there.
#pragma once

#include <string_view>

namespace storage {

inline constexpr std::string_view kSealKey =
    "\xff"
    "seal";

}  // namespace storage
