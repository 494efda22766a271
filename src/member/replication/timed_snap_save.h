// Saves a .snap file on a worker thread and records how long that took on the core loop, which owns the histograms.
#pragma once

#include "base/clock.h"
#include "member/metrics.h"
#include "storage/snap/snap.h"

namespace member {

class TimedSnapSave {
 public:
  // Any thread; blocks.
  base::Status save(storage::SnapDir& dir, const storage::SnapFile& snap, const base::Clock& clock) {
    began_ = encoded_ = clock.now();
    base::Status saved = dir.save(snap, [this, &clock] { encoded_ = clock.now(); });
    ended_ = clock.now();
    return saved;
  }

  // Core loop, after save().
  void record(Metrics& metrics) const {
    metrics.snap_save_marshalling_duration.observe_ns((encoded_ - began_).count());
    metrics.snap_fsync_duration.observe_ns((ended_ - encoded_).count());
    metrics.snap_save_duration.observe_ns((ended_ - began_).count());
  }

 private:
  base::Instant began_, encoded_, ended_;
};

}  // namespace member
