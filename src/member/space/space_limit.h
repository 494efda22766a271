// The storage quota (--quota-backend-bytes) and the NOSPACE alarm. Owner: core loop. Source: wire-and-disk 5.3.
//
// A nearly full disk counts as a quota that is reached, but only on a member that the cluster needs. One full disk of three
// must not stop all writes: as with etcd, that member stops and the others continue.
//
// Invariant: a write that is answered with "database space exceeded" has no effect. It is refused either before it is proposed,
// by this member's quota, or at apply by the alarm, which is in the log and therefore the same on all members. A member that an
// applied write takes over its quota raises the alarm, but the write is answered as applied.
//
// An alarm is cleared by a member that has enough free space, if the alarm is
//   - its own, or that of an id that was never a member here; but only if this member raised it or space may have been freed
//     since, so that an alarm that an operator set by hand stays
//   - that of a member that was removed or does not respond; the leader acts first, a follower only if the leader does not
#pragma once

#include <functional>
#include <memory>
#include <string_view>
#include <vector>

#include "cluster/config.h"
#include "cluster/membership.h"
#include "member/alarms.h"
#include "member/consensus.h"
#include "member/environment.h"
#include "member/space/disk_space.h"
#include "member/versions/peer_survey.h"
#include "member/waiters.h"

namespace member {

class SpaceLimit {
 public:
  // Scripts compact, defragment and then disarm; they expect to find the alarm still raised.
  static constexpr base::Duration kClearDelay = std::chrono::seconds(3);
  static constexpr base::Duration kFollowerClearDelay = 2 * kClearDelay;  // for the alarm of another member
  static constexpr base::Duration kProbeTimeout = std::chrono::seconds(2);
  // Refused writes that wait for the alarm to be applied; further ones are answered at once.
  static constexpr size_t kRefusalsWaitingMax = 10'000;

  struct Parts {
    const cluster::Config& config;
    const Environment& environment;
    const cluster::Membership& membership;
    const Alarms& alarms;
    Consensus& consensus;
    PeerSurvey& survey;
    DiskSpace::Parts disk;                  // The store's used bytes exclude what the engine reclaims by itself.
    std::function<bool()> lacks_successor;  // this member leads, and cannot hand over
  };

  explicit SpaceLimit(Parts parts);

  int64_t limit_bytes() const { return limit_bytes_; }  // negative: unlimited
  // Whether `bytes` more stay below the limit and fit on the disk.
  bool has_room_for(uint64_t bytes) const;
  // How much of the limit must be free for this member to end the alarm.
  uint64_t recovery_bytes() const;
  // Raises the alarm for a write of `cost` bytes that does not fit, then answers it, so that its client finds the alarm raised.
  void refuse(uint64_t cost, std::unique_ptr<Waiter> waiter);
  // A request was applied successfully.
  void on_applied(wire::Op op, std::string_view body);
  // After a compaction, a snapshot or a start, which may have changed the limit.
  void on_space_freed();
  // Clears the alarms whose cause has ended.
  void tick(base::Instant now);

  // The disk is nearly full, and the cluster can go on without this member.
  bool should_leave_writes_to_others() const;
  const DiskSpace& disk() const { return disk_; }
  bool is_raising_alarm_for_test() const { return raising_; }

 private:
  bool is_below_limit(uint64_t bytes) const;
  bool others_form_quorum() const;
  void raise_alarm();
  bool has_recovered() const;
  void try_to_clear(base::NodeId member, base::Duration recovered_for);
  void clear(base::NodeId member);

  const Parts parts_;
  const Environment& environment_ = parts_.environment;
  const cluster::Membership& membership_ = parts_.membership;
  const Alarms& alarms_ = parts_.alarms;
  Consensus& consensus_ = parts_.consensus;
  const int64_t limit_bytes_;
  DiskSpace disk_{parts_.disk};
  bool guards_disk_ = true;  // a write must fit on this member's disk

  bool raising_ = false;
  std::vector<std::unique_ptr<Waiter>> refused_;  // while raising_
  uint64_t refused_cost_ = 0;                     // of the write that raised the alarm
  bool may_clear_own_ = false;
  bool was_raised_ = false;                               // at the previous tick
  base::Instant recovered_since_ = base::Instant::max();  // max: there is no alarm, or too little space
  base::Instant next_attempt_{};
  size_t attempts_running_ = 0;  // probes and proposals
};

}  // namespace member
