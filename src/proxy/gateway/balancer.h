// Chooses the backend for the next connection by priority and weight (RFC 2782). Pure.
#pragma once

#include <optional>
#include <set>
#include <vector>

#include "base/rng.h"

namespace proxy::gateway {

struct Rank {
  uint16_t priority = 0;  // the lowest is served first
  uint16_t weight = 0;
};

class Balancer {
 public:
  // Beside weighted backends of the same priority, those of weight 0 share one in this many connections.
  static constexpr uint64_t kUnweightedShare = 100;

  Balancer(const std::vector<Rank>& ranks, uint64_t seed);
  // An index into `ranks`; nullopt if no backend is active. O(backends).
  std::optional<size_t> pick();
  bool any_active() const { return !active_.empty(); }
  bool active(size_t backend) const { return active_.contains(backend); }
  void set_active(size_t backend, bool active);

 private:
  // The active backends with the lowest priority number, in index order.
  std::vector<size_t> candidates() const;

  std::vector<Rank> ranks_;
  std::set<size_t> active_;
  base::Rng rng_;
  size_t turn_ = 0;  // of the rotation among backends of weight 0
};

}  // namespace proxy::gateway
