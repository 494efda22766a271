// Notices a leader that cannot commit although its heartbeats are answered, as on a path that drops only large packets. Raft's
// own quorum check passes in that case. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <set>

#include "base/ids.h"
#include "raft/membership.h"
#include "raft/raft.h"

namespace member {

class CommitStall {
 public:
  // In election timeouts.
  static constexpr uint64_t kElectionsUntilUnready = 3, kElectionsUntilStepDown = 5;

  explicit CommitStall(uint64_t election_ticks) : election_ticks_(election_ticks) {}

  void tick(const raft::Raft& raft) {
    const base::Index committed = raft.committed();
    const bool waits = raft.role() == raft::Role::kLeader && raft.saved() > committed && committed == committed_;
    committed_ = committed;
    ticks_ = waits ? ticks_ + 1 : 0;
    if (!waits) lost_messages_.clear();
  }
  void on_unreachable(base::NodeId id) { lost_messages_.insert(id); }

  // This member leads, and an entry that it has synced has waited for the followers for a long time.
  bool is_stalled() const { return ticks_ >= kElectionsUntilUnready * election_ticks_; }
  // A quorum of other voters is running but loses this leader's messages. Slow disks and slow links lose none, and another
  // leader would not help with those.
  bool should_step_down(const raft::Raft& raft) const {
    if (ticks_ < kElectionsUntilStepDown * election_ticks_) return false;
    return raft::is_quorum(raft.members(), [&](base::NodeId id) {
      const std::optional<raft::PeerStatus> peer = raft.peer(id);
      return peer && peer->silent_ticks <= election_ticks_ && lost_messages_.contains(id);
    });
  }

 private:
  const uint64_t election_ticks_;
  base::Index committed_;  // at the last tick
  uint64_t ticks_ = 0;
  std::set<base::NodeId> lost_messages_;  // during the stall
};

}  // namespace member
