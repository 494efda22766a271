// Checks that one snapshot is enough: a leader whose log in memory moved on during a transfer must send the next entries from
// its WAL. A second snapshot is often correct (the first was lost, the follower fell behind again, the leader changed), so the
// check objects only if the leader knows that the follower has exactly the first snapshot.
#pragma once

#include <map>
#include <string>
#include <utility>

#include "base/clock.h"
#include "base/ids.h"
#include "raft/types.h"

namespace member {
class Node;
}

namespace sim {

class CatchUpCheck {
 public:
  // `leader` begins to send `snapshot`. Returns what is wrong with that, or the empty string.
  std::string on_started(member::Node& leader, const raft::Message& snapshot, base::Instant now);
  // The transport is about to report to `leader` that the follower took the snapshot at `index`.
  void on_delivered(member::Node& leader, base::NodeId follower, base::Index index);

 private:
  struct Transfer {
    base::Term term;
    base::Index index;
    base::Instant started;
    bool needs_wal = false;  // it was delivered, and the next entry had left the leader's memory by then
  };
  std::map<std::pair<base::NodeId, base::NodeId>, Transfer> latest_;  // by leader and follower
};

}  // namespace sim
