// Measures for how long the member's writes have been pending. Everything that calls a disk stalled reads it here. It watches
// the writes that the member makes anyway. An idle member makes none, so a check also starts a sync of its own. Owner: core
// loop.
#pragma once

#include <algorithm>
#include <functional>
#include <optional>

#include "cluster/config.h"
#include "member/environment.h"

namespace member {

// When a pending write counts as a stall. The more a false alarm costs, the later.
//
//   limit                 write              who acts            a false alarm costs
//   kWalStallReported     WAL                doctor, can-stop    a second look
//   kElectionsUntilStuck  WAL, a full store  the leader          a leader change, which restarts all TTLs
//   kDiskStallMax         any                /livez, can-stop    a restart by the supervisor
//
// can-stop has the long limit for the store, because a busy store often takes seconds while its member serves.
inline constexpr base::Duration kWalStallReported = std::chrono::seconds(1);
inline constexpr int kElectionsUntilStuck = 2;  // election timeouts
inline constexpr base::Duration kDiskStallMax = std::chrono::seconds(20);

class DiskLiveness {
 public:
  // One kind of write. `completed` changes whenever one ends.
  struct Writes {
    bool pending = false;
    uint64_t completed = 0;
  };

  struct Sample {
    Writes log, store;
    bool is_store_full = false;  // applying cannot go on until the pending write to the store ends
  };

  // The first two outlive this.
  DiskLiveness(const cluster::Config& config, const Environment& environment, std::function<Sample()> sample)
      : config_(config), environment_(environment), sample_(std::move(sample)) {}

  // Once per tick, and whenever a caller needs a more recent result. The functions below are as of the last call.
  void measure();
  bool is_log_pending() const { return log_.pending_since.has_value(); }
  // For how long the WAL has had a write pending, and applying has waited for the store, without a write finishing.
  base::Duration log_wait() const { return wait_of(log_); }
  base::Duration apply_wait() const { return wait_of(apply_); }
  base::Duration longest_wait() const { return std::max(log_wait(), apply_wait()); }
  // The longer of the store's pending write and its last one. The last one counts for twice as long as it took.
  base::Duration store_write_time() const;
  // The part of check() that concerns the store. It starts no sync.
  bool has_store_stalled() const { return wait_of(store_) >= kDiskStallMax; }
  // An error if a write has been pending for kDiskStallMax.
  base::Status check();

 private:
  struct Progress {
    uint64_t completed = 0;
    std::optional<base::Instant> pending_since;
    base::Duration last_write_time{0};
    base::Instant last_write_end{};
  };
  base::Duration wait_of(const Progress& progress) const {
    return measured_at_ - progress.pending_since.value_or(measured_at_);
  }
  void observe(base::Instant now, Writes writes, Progress& progress);

  const cluster::Config& config_;
  const Environment& environment_;
  const std::function<Sample()> sample_;
  Progress log_, store_, apply_, probe_;
  base::Instant measured_at_{};
  std::optional<base::Instant> last_write_at_;
};

}  // namespace member
