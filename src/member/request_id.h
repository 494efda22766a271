// Request ids, which match a log entry with the waiter on the member that proposed it. Each process counts from a random 63-bit
// number, so ids do not collide. (etcd builds them from the low 16 bits of the member id and the time, so two members that
// share those bits can receive each other's results.) Owner: core loop.
#pragma once

#include <cstdint>

#include "base/rng.h"

namespace member {

class RequestIds {
 public:
  // `seed` must differ between processes and between starts.
  explicit RequestIds(uint64_t seed) : last_(base::Rng(seed).next() >> 1) {}
  uint64_t next() { return ++last_; }

 private:
  uint64_t last_;
};

}  // namespace member
