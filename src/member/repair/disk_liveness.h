// Detects whether the member's disk has stalled, for /livez, the leases and the choice of a leader. It watches the writes that
// the member makes anyway. An idle member makes none, so a check also starts a sync of its own. Owner: core loop.
#pragma once

#include <optional>

#include "cluster/config.h"
#include "member/environment.h"

namespace member {

inline constexpr base::Duration kDiskStallMax = std::chrono::seconds(20);

class DiskLiveness {
 public:
  // One kind of write. `completed` changes whenever one ends.
  struct Writes {
    bool pending = false;
    uint64_t completed = 0;
  };

  // Both outlive this.
  DiskLiveness(const cluster::Config& config, const Environment& environment) : config_(config), environment_(environment) {}

  // `is_store_full`: applying cannot go on until the pending write to the store ends.
  void tick(base::Instant now, Writes log, Writes store, bool is_store_full);
  // For how long the WAL has had a write pending, and applying has waited for the store, without a write finishing. Both are as
  // of the last tick.
  base::Duration log_wait() const { return wait_of(log_); }
  base::Duration apply_wait() const { return wait_of(apply_); }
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
  base::Duration wait_of(const Progress& progress) const { return ticked_at_ - progress.pending_since.value_or(ticked_at_); }
  void observe(base::Instant now, Writes writes, Progress& progress);

  const cluster::Config& config_;
  const Environment& environment_;
  Progress log_, store_, apply_, probe_;
  base::Instant ticked_at_{};
  std::optional<base::Instant> last_write_at_;
};

}  // namespace member
