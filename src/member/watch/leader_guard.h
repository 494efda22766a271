// Ends the streams that require a leader (metadata `hasleader: true`) when the member stays without one, so that their clients
// move to another member. Owner: core loop. Source: etcd v3rpc/interceptor.go, monitorLeader.
#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "base/clock.h"
#include "rpc/server.h"

namespace member {

bool needs_leader(const rpc::CallContext& context);

class LeaderGuard {
 public:
  // etcd waits for two to three election timeouts.
  explicit LeaderGuard(base::Duration election_timeout) : patience_(5 * election_timeout / 2) {}
  void add(const std::shared_ptr<rpc::ServerStream>& stream);
  // Called every tick of raft's clock. `has_leader`: also while an election is expected to bring one.
  void tick(base::Instant now, bool has_leader);
  size_t size() const { return streams_.size(); }

 private:
  const base::Duration patience_;
  std::optional<base::Instant> leaderless_since_;
  std::vector<std::weak_ptr<rpc::ServerStream>> streams_;
  size_t sweep_at_ = 64;  // the size at which closed streams are dropped
};

}  // namespace member
