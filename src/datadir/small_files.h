// For tests: lowers file size thresholds, so that a short run crosses them. Affects data directories opened afterwards. Any
// thread.
#pragma once

#include <cstddef>
#include <cstdint>

namespace datadir {

// Segments of the log.
void set_wal_segment_bytes_for_test(uint64_t bytes);
// The size from which values go to value files, and the size of those files.
void set_long_values_for_test(size_t long_value_bytes, uint64_t value_file_bytes);

}  // namespace datadir
