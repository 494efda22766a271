// Which requests can make a revision. Those get a stamp. Pure.
#pragma once

#include "wire/codec.h"

namespace wire {

inline bool may_write_keys(Op op) {
  return op == Op::kPut || op == Op::kTxn || op == Op::kDeleteRange || op == Op::kLeaseRevoke;
}

}  // namespace wire
