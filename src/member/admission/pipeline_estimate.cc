#include "member/admission/pipeline_estimate.h"

#include <algorithm>
#include <utility>

namespace member {
namespace {

// Faster requests waited for nothing: they were refused, or served from memory.
constexpr base::Duration kPipelineLatencyMin = std::chrono::milliseconds(1);

}  // namespace

void PipelineEstimate::add_latency(base::Duration latency) {
  if (latency >= kPipelineLatencyMin) latencies_[next_latency_++ % latencies_.size()] = latency;
}

void PipelineEstimate::update(base::Instant now) {
  if (now <= updated_at_) return;
  const std::chrono::duration<double> elapsed = now - std::exchange(updated_at_, now);
  const std::chrono::duration<double> latency = std::ranges::min(latencies_);
  const double sample = static_cast<double>(std::exchange(finished_, 0)) * (latency / elapsed);
  // Requests finish in bursts, so the rate is averaged over one latency.
  const double weight = elapsed < latency ? elapsed / latency : 1.0;
  requests_ = std::min(requests_ + weight * (sample - requests_), static_cast<double>(kRequestsMax));
}

}  // namespace member
