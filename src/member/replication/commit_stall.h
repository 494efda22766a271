// Notices a leader that cannot commit although its heartbeats are answered, as on a path that drops only large packets. Raft's
// own quorum check passes in that case. Pure.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <set>

#include "base/ids.h"
#include "raft/raft.h"

namespace member {

class CommitStall {
 public:
  // In election timeouts.
  static constexpr uint64_t kElectionsUntilUnready = 3, kElectionsUntilStepDown = 5;

  explicit CommitStall(uint64_t election_ticks) : election_ticks_(election_ticks) {}

  void tick(const raft::Raft& raft) {
    const raft::Progress* self = raft.role() == raft::Role::kLeader ? raft.group().find(raft.id()) : nullptr;
    const base::Index committed = raft.log().committed();
    const bool waits = self != nullptr && self->match > committed && committed == committed_;
    committed_ = committed;
    ticks_ = waits ? ticks_ + 1 : 0;
    if (!waits) lost_messages_.clear();
  }
  void on_unreachable(base::NodeId id) { lost_messages_.insert(id); }

  // This member leads, and an entry that it has synced has waited for the followers for a long time.
  bool is_stalled() const { return ticks_ >= kElectionsUntilUnready * election_ticks_; }
  // A quorum of other voters is running but loses this leader's messages. Slow disks and slow links lose none, and another
  // leader would not help with those.
  bool should_step_down(const raft::Raft& raft, const std::function<bool(base::NodeId)>& responds) const {
    if (ticks_ < kElectionsUntilStepDown * election_ticks_) return false;
    const auto is_cut_off = [&](base::NodeId id) { return std::optional<bool>(lost_messages_.contains(id) && responds(id)); };
    return raft.group().config().voters.result(is_cut_off) == raft::VoteResult::kWon;
  }

 private:
  const uint64_t election_ticks_;
  base::Index committed_;  // at the last tick
  uint64_t ticks_ = 0;
  std::set<base::NodeId> lost_messages_;  // during the stall
};

}  // namespace member
