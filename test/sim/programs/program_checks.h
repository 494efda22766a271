// What `lock` and `make-mirror` promise, given what really happened (checks/oracle.h). Pure; each check returns the empty
// string or the first violation.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/clock.h"
#include "sim/checks/oracle.h"

namespace sim {

// The time during which a program relied on having the lock.
struct LockHold {
  base::Instant from{}, until{};
  int64_t fencing_revision = 0;
};

// One holder at a time, and each has a higher fencing revision than the one before.
std::string check_lock_holds(std::vector<LockHold> holds);

// The checks below are for a mirror that keeps the names of the keys. The source's values are unique.

// The destination has the source's keys below `prefix` with their latest values, and no others.
std::string check_mirror_equal(const Oracle& source, const Oracle& destination, const std::string& prefix);

// No key at the destination ever goes back to an older value, or comes back after its deletion. Once the destination has a
// value that `restored` has lost, it gets none that only `restored` has. `restored` is null if there was no restore.
std::string check_mirror_order(const Oracle& source, const Oracle* restored, const Oracle& destination);

}  // namespace sim
