// What reading a row costs, in the units of base::Fiber::worked(). Steps of long reads end by this measure, so they are bounded
// by bytes as well as by rows.
#pragma once

#include <cstddef>

namespace mvcc {

inline constexpr size_t kRowUnits = 5;
inline constexpr size_t kBytesPerUnit = 512;
// A step ends after the row that reaches this: 512 short rows, or 1.25 MiB.
inline constexpr size_t kStepUnits = 512 * kRowUnits;

constexpr size_t read_units(size_t row_bytes) { return kRowUnits + row_bytes / kBytesPerUnit; }

}  // namespace mvcc
