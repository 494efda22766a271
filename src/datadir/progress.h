// Progress reports of long file operations.
#pragma once

#include <cstdint>
#include <functional>

namespace datadir {

// Bytes done and the estimated total. May be empty.
using Progress = std::function<void(uint64_t done, uint64_t total)>;

}  // namespace datadir
