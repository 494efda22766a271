// What the automatic export to member/snap/db (datadir/member_database.h) may cost.
#pragma once

#include <cstdint>

#include "base/clock.h"
#include "datadir/member_database.h"

namespace lifecycle {

// How often a running member looks at the file.
inline constexpr base::Duration kExportCheckInterval = std::chrono::seconds(30);

// The time over which writing `bytes` is spread, on average.
base::Duration export_cost(uint64_t bytes);
// Whether a file of `bytes`, whose data was current `age` ago, is to be renewed.
bool is_export_due(base::Duration age, uint64_t entries_behind, uint64_t bytes);

// For a stop that begins its export now: fails as soon as it is clear that this takes too long, or too much room.
datadir::WriteCheck limit_export_at_stop(const base::Clock& clock, datadir::MemberDatabase database);

}  // namespace lifecycle
