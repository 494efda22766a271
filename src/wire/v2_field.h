// The field of a log entry that holds a change of the v2 keys (Op::kV2). It is a field of our own, which Go members skip. etcd
// up to 3.5 uses field 2, but etcd 3.6 crashes on that. Both fields are read.
#pragma once

#include <cstdint>

#include "wire/codec.h"

namespace wire {

inline constexpr uint32_t kV2Field = 20'026;

inline Op op_of_field(uint32_t field) { return field == kV2Field ? Op::kV2 : static_cast<Op>(field); }
inline uint32_t field_of_op(Op op) { return op == Op::kV2 ? kV2Field : static_cast<uint32_t>(op); }

}  // namespace wire
