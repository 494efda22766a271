// Liveness of reads: a leader whose heartbeats a quorum answers serves linearizable reads. The check keeps one read of its own
// at each leader, and counts the heartbeat intervals in which each follower answers meanwhile.
#pragma once

#include <map>
#include <memory>
#include <set>

#include "base/clock.h"
#include "raft/types.h"

namespace sim {

class Cluster;

class ReadCheck {
 public:
  // Call for each message that a member sends. Fails the cluster's run if a read is overdue.
  void on_sent(Cluster& cluster, base::NodeId from, const raft::Message& message);

 private:
  struct Read {
    base::Instant began;
    bool is_done = false;
    std::map<base::NodeId, std::set<int64_t>> answered_intervals;
  };
  std::map<base::Term, std::shared_ptr<Read>> reads_;
};

}  // namespace sim
