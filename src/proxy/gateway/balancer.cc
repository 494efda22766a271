#include "proxy/gateway/balancer.h"

#include <algorithm>

namespace proxy::gateway {

Balancer::Balancer(const std::vector<Rank>& ranks, uint64_t seed) : ranks_(ranks), rng_(seed) {
  for (size_t backend = 0; backend < ranks.size(); ++backend) active_.insert(backend);
}

void Balancer::set_active(size_t backend, bool active) {
  if (active) {
    active_.insert(backend);
  } else {
    active_.erase(backend);
  }
}

std::vector<size_t> Balancer::candidates() const {
  uint16_t lowest = UINT16_MAX;
  for (const size_t backend : active_) lowest = std::min(lowest, ranks_[backend].priority);
  std::vector<size_t> backends(active_.begin(), active_.end());
  std::erase_if(backends, [&](size_t backend) { return ranks_[backend].priority != lowest; });
  return backends;
}

std::optional<size_t> Balancer::pick() {
  std::optional<size_t> drawn;
  std::vector<size_t> rotation;
  uint64_t weight_seen = 0;
  for (const size_t backend : candidates()) {
    const uint16_t weight = ranks_[backend].weight;
    weight_seen += weight;
    if (weight == 0) {
      rotation.push_back(backend);
    } else if (rng_.below(weight_seen) < weight) {  // Reservoir sampling: each ends up drawn in proportion to its weight.
      drawn = backend;
    }
  }
  if (rotation.empty() || (drawn && !rng_.one_in(kUnweightedShare))) return drawn;
  return rotation[turn_++ % rotation.size()];
}

}  // namespace proxy::gateway
