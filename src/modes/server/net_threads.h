// The default of --net-threads.
#pragma once

#include <algorithm>
#include <cstdint>

namespace cli {

// More network threads than this only wait for the core loop.
inline constexpr uint32_t kDefaultNetThreadsMax = 8;

// Half of the CPUs; the rest is for the core loop, the WAL and the store. With one or two CPUs those need all of them, and a
// network thread would add two thread hops to each request.
constexpr uint32_t default_net_threads(unsigned usable_cpus) {
  return usable_cpus <= 2 ? 0 : std::min<uint32_t>(usable_cpus / 2, kDefaultNetThreadsMax);
}

}  // namespace cli
