// How much of the Raft log a member keeps in memory. Tests and the simulator lower these limits, so that a short run crosses
// them.
#pragma once

#include <cstddef>
#include <cstdint>

namespace member {

struct LogLimits {
  // Applied entries that stay in memory for lagging followers, whatever --snapshot-catchup-entries asks for.
  uint64_t kept_bytes_max = 64u << 20;
  // A follower keeps at least this much: it may become the leader and find others behind.
  uint64_t follower_kept_bytes = 4u << 20;
  // Entries that stay in memory because the backup has not read them yet.
  uint64_t held_bytes_max = 256u << 20;
  // Bytes applied since the last snapshot that trigger the next one, whatever --snapshot-count says.
  uint64_t snapshot_after_bytes = 32u << 20;
  // One read from the WAL files for a follower that catches up after a snapshot.
  uint64_t catch_up_read_bytes = 4u << 20;
};

// A member copies these when it is opened.
const LogLimits& log_limits();
void set_log_limits_for_test(const LogLimits& limits);

}  // namespace member
