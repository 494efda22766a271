// What authentication and authorization use of the member that they run in. Owner: core loop.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string_view>

#include "auth/request_check.h"
#include "cluster/config.h"
#include "member/consensus.h"
#include "member/environment.h"
#include "member/waiters.h"
#include "storage/backend.h"

namespace member {

struct AccessHost {
  const cluster::Config& config;
  const Environment& environment;
  storage::Backend& backend;
  Consensus& consensus;
  uint64_t cluster_id = 0;
  std::function<int64_t()> current_revision;
  std::function<base::Index()> applied_index;
  std::function<bool()> is_stopping;
  // Proposes a request with root's permissions.
  std::function<void(wire::Op op, std::string_view body, std::unique_ptr<Waiter> waiter)> propose_own;
  auth::LeaseKeys lease_keys;
};

}  // namespace member
