// The product's size thresholds, drawn from a seed. The values are so small that a run of 30 seconds crosses them; with the
// defaults it would never write an index file, switch a WAL segment or drop entries on a follower.
#pragma once

#include <cstdint>

namespace io {
class MemDisk;
}
namespace member {
struct Environment;
}

namespace sim {

class Machine;

inline constexpr uint64_t kSegmentBytesMin = 16 << 10;

// Sets the thresholds of every member that opens from now on. Each group keeps its production values for some seeds.
void draw_thresholds(uint64_t seed);
void reset_thresholds();
// For most seeds, shrinks the member's value cache and makes some of the disk's reads miss the page cache.
void draw_cold_reads(io::MemDisk& disk, member::Environment& environment);

// Fires a probe for each threshold that the machine's files and memory show to be crossed. REQUIRES: machine.up().
void probe_thresholds(Machine& machine);

}  // namespace sim
