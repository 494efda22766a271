#include "member/replication/log_limits.h"

#include <algorithm>

namespace member {
namespace {

constexpr uint64_t kFollowerKeptBytesMax = 4u << 20;
constexpr uint64_t kEntryOverheadBytes = 96;  // the entry, its string and its reference count

std::optional<LogLimits> g_log_limits;

}  // namespace

LogLimits log_limits(const cluster::MemoryPlan& memory) {
  return g_log_limits.value_or(LogLimits{.kept_bytes_max = memory.log_kept,
                                         .follower_kept_bytes = std::min(memory.log_kept, kFollowerKeptBytesMax),
                                         .bytes_max = memory.log,
                                         .snapshot_after_bytes = memory.snapshot_after,
                                         .catch_up_read_bytes = memory.wal_read});
}

void set_log_limits_for_test(const std::optional<LogLimits>& limits) { g_log_limits = limits; }

uint64_t memory_bytes_of(const raft::Log& log) { return log.size_bytes() + log.entry_count() * kEntryOverheadBytes; }

}  // namespace member
