// Membership changes and leadership transfers that clients and operators request. A change is checked against the rules of
// --strict-reconfig-check and then proposed as one conf change. It is validated again when it is applied (membership.h).
// Owner: core loop. Source: wire-and-disk 2.3, 3.8; feature map 3.10.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/status.h"
#include "cluster/config.h"
#include "cluster/membership.h"
#include "member/consensus.h"
#include "member/environment.h"
#include "member/waiters.h"
#include "peer/fetch.h"

namespace member {

class RaftDriver;

inline constexpr base::Duration kHealthInterval = std::chrono::seconds(5);    // a peer connected this long is healthy
inline constexpr double kLearnerReadyPart = 0.9;                              // of the leader's log
inline constexpr base::Duration kRemovedStopDelay = std::chrono::seconds(1);  // lets the other members learn of it first

// Whether a majority of the voters would have started after `change`, which was queued while others were applied.
bool may_make(const cluster::Membership& membership, const raft::ConfChange& change);

class Reconfiguration {
 public:
  // Ok, or the error that the client gets.
  using Done = std::function<void(const base::Status&)>;
  // Whether the client has stopped waiting.
  using Gone = std::function<bool()>;

  struct Parts {
    const cluster::Config& config;
    const Environment& environment;
    const cluster::Membership& membership;
    RaftDriver& driver;
    Consensus& consensus;
    std::function<bool()> is_damaged;         // this member's store
    std::function<base::NodeId()> successor;  // kNoNode: there is nobody
    // A member that does not say so counts as sound.
    std::function<void(const cluster::Member&, const std::function<void(bool is_damaged)>&)> ask_if_damaged;
  };

  explicit Reconfiguration(const Parts& parts) : parts_(parts) {}

  // These wait for a leader, and to be applied, as long as their client does.
  void add(const cluster::Member& member, Done done, Gone gone = nullptr);
  void remove(base::NodeId id, Done done, Gone gone = nullptr);
  void update(base::NodeId id, const std::vector<std::string>& peer_urls, Done done, Gone gone = nullptr);
  // On a follower: asks the leader over HTTP until it decides or the request times out. `token`: of the caller, may be "".
  void promote(base::NodeId id, const std::string& token, Done done);
  // The same for a forwarded request. kFailedPrecondition `etcdserver: not leader` when we do not lead.
  void promote_as_leader(base::NodeId id, base::Instant deadline, Done done);
  // Hands leadership to a voter; done when it leads. Errors: not leader, bad leader transferee, and a timeout.
  void move_leader(base::NodeId to, base::Duration timeout, Consensus::Done done);
  // Before a graceful stop: transfers the leadership to Parts::successor(). Ok if this member is not the leader, or once
  // any other member is. Fails as soon as the successor disconnects, so that a cluster which stops as a whole does not wait.
  void hand_over(Done done);
  // hand_over() was called, so this member is about to stop.
  bool leaving() const { return leaving_; }

 private:
  struct Promotion;
  struct Transfer;
  void propose(raft::ConfChange change, Done done, Gone gone);
  void ask_leader(std::shared_ptr<Promotion> promotion);
  void ask_leader_again(std::shared_ptr<Promotion> promotion);
  void transfer(base::NodeId to, base::Duration timeout, bool leaving, Consensus::Done done);
  void wait_for_leader(std::shared_ptr<Transfer> transfer);

  const Parts parts_;
  bool leaving_ = false;
};

}  // namespace member
