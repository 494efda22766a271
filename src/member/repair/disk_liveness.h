// Detects whether the member's disk has stalled, for /livez. It watches the writes that the member makes anyway. An idle member
// makes none, so a check also starts a sync of its own. Owner: core loop.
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

  void tick(base::Instant now, Writes log, Writes store);
  // An error if a write has been pending for kDiskStallMax.
  base::Status check();

 private:
  struct Progress {
    uint64_t completed = 0;
    std::optional<base::Instant> pending_since;
  };
  void observe(base::Instant now, Writes writes, Progress& progress);

  const cluster::Config& config_;
  const Environment& environment_;
  Progress log_, store_, probe_;
  std::optional<base::Instant> last_write_at_;
};

}  // namespace member
