// When a member asks for votes, or gets ready to, before its election timeout is over: at its start, in a new cluster, and when
// the process of its leader is gone. Raft itself knows the timeout alone. Owner: core loop.
#pragma once

#include <chrono>
#include <optional>

#include "base/clock.h"
#include "base/ids.h"
#include "base/rng.h"
#include "member/environment.h"

namespace raft {
class RawNode;
}

namespace member {

class Node;
class RaftDriver;

// A follower that sees its leader's process die asks for a pre-vote after a wait drawn from this, so that not all ask at once.
inline constexpr auto kGoneLeaderWaitMin = std::chrono::milliseconds(5), kGoneLeaderWaitMax = std::chrono::milliseconds(60);
// The fast start of a member that finds others: waited for so long, and the election timeout then has this many ticks left.
inline constexpr auto kFastStartWait = std::chrono::seconds(5);
inline constexpr uint32_t kFastStartTicksLeft = 2;
// The first election of a new cluster: looked for so often, begun by one member after the other, tried again after a while.
inline constexpr auto kFirstElectionLook = std::chrono::milliseconds(5), kFirstElectionStep = std::chrono::milliseconds(100);
inline constexpr auto kFirstElectionRetry = std::chrono::milliseconds(400);

class Elections {
 public:
  Elections(const Node& node, RaftDriver& driver, raft::RawNode& raft, const Environment& environment);

  // The other members are being connected. `founding`: the cluster never had a leader.
  void start(bool founding);
  // The process of another member has ended.
  void on_gone(base::NodeId id);

 private:
  void fast_start(base::Instant deadline);
  void elect_first(base::Instant deadline, std::optional<base::Instant> quorum_since);
  void campaign_for_gone_leader(base::NodeId gone, base::Term term);

  const Node& node_;
  RaftDriver& driver_;
  raft::RawNode& raft_;
  const Environment& environment_;
  base::Rng rng_;
};

}  // namespace member
