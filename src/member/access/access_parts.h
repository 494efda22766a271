// What authentication and authorization use of the member that they run in. Owner: core loop.
#pragma once

#include <cstdint>
#include <functional>

#include "auth/request_check.h"
#include "cluster/config.h"
#include "member/consensus.h"
#include "member/environment.h"
#include "member/waiters.h"
#include "storage/backend.h"

namespace member {

struct AccessParts {
  const cluster::Config& config;
  const Environment& environment;
  storage::Backend& backend;
  Consensus& consensus;
  uint64_t cluster_id = 0;
  std::function<int64_t()> current_revision;
  auth::LeaseKeys lease_keys;
};

}  // namespace member
