// Estimates how many requests of a lane are in progress only because a round trip or a sync takes time: the rate at which they
// finish, times the latency of a request that did not queue (Little's law). Those requests delay nobody, so admission control
// does not count them against the lane's batch. Otherwise a cluster across regions could finish only one batch per round trip.
#pragma once

#include <array>
#include <cstddef>

#include "base/clock.h"

namespace member {

class PipelineEstimate {
 public:
  // Bounds the queue that builds up when the estimate is too high, as after a slow sync at the start of a flood.
  static constexpr size_t kRequestsMax = 4096;

  // Of a request that started in a nearly empty lane.
  void add_latency(base::Duration latency);
  void count_finished() { ++finished_; }
  // Call it every few milliseconds while requests wait.
  void update(base::Instant now);
  size_t requests() const { return static_cast<size_t>(requests_); }

 private:
  std::array<base::Duration, 8> latencies_{};  // the most recent ones
  size_t next_latency_ = 0;
  size_t finished_ = 0;  // since updated_at_
  base::Instant updated_at_{};
  double requests_ = 0;
};

}  // namespace member
