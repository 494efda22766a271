// Sizes for people, as etcd's logs and tools print them. Pure; any thread.
#pragma once

#include <cstdint>
#include <string>

namespace base {

// "512 B", "18 kB", "2.1 GB": powers of 1000, one digit after the point below 10.
std::string size_text(uint64_t bytes);

}  // namespace base
