// How much of the Raft log a member keeps in memory. The limits come from the memory plan. Tests and the simulator lower them,
// so that a short run crosses them.
#pragma once

#include <cstdint>
#include <optional>

#include "cluster/memory_plan.h"
#include "raft/log.h"

namespace member {

struct LogLimits {
  // Applied entries that stay in memory for lagging followers, whatever --snapshot-catchup-entries asks for.
  uint64_t kept_bytes_max = 0;
  // A follower keeps at least this much: it may become the leader and find others behind.
  uint64_t follower_kept_bytes = 0;
  // The log is full at this size: a snapshot is due, and new entries wait for it.
  uint64_t bytes_max = 0;
  // Bytes applied since the last snapshot that trigger the next one, whatever --snapshot-count says.
  uint64_t snapshot_after_bytes = 0;
  // One read from the WAL files for a follower that catches up.
  uint64_t catch_up_read_bytes = 0;
};

// A member copies these when it is opened.
LogLimits log_limits(const cluster::MemoryPlan& memory);
// nullopt: those of the plan again.
void set_log_limits_for_test(const std::optional<LogLimits>& limits);

// What the entries take in memory, which is what the limits count.
uint64_t memory_bytes_of(const raft::Log& log);

}  // namespace member
