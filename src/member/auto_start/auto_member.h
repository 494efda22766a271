// The part of --initial-cluster-state auto that runs inside a member: it answers waiting members and admits them, promotes this
// member while it is a learner, and reports a lost quorum. It exists only with that flag. Owner: core loop.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "base/status.h"
#include "datadir/auto_start/protocol.h"

namespace member {

class Node;

// A learner is promoted once it has been caught up for this long.
inline constexpr base::Duration kCaughtUpBeforePromotion = std::chrono::seconds(10);
inline constexpr size_t kJoinRequestsMax = 16;

class AutoMember {
 public:
  using Done = std::function<void(const base::Status&)>;

  // The node's loop must not run after either of them is destroyed.
  explicit AutoMember(Node& node);

  datadir::auto_start::Report report() const;
  // Makes the next step for the member that sent `body`, a JoinRequest. Errors: kInvalidArgument, kPermissionDenied; others are
  // worth a retry.
  void admit(std::string_view body, Done done);

 private:
  struct Join;
  void check_joiner(const std::shared_ptr<Join>& join);
  void check_old_self(const std::shared_ptr<Join>& join);
  void change_membership(const std::shared_ptr<Join>& join);
  void ask_report(const cluster::Member& member, std::function<void(const base::Result<peer::Answer>&)> done);

  void tick();
  void measure_catch_up();
  void propose_promotion();
  void warn_without_quorum();
  base::Instant now() const;

  Node& node_;
  size_t joins_ = 0;
  bool promotion_step_running_ = false;
  std::optional<base::Instant> caught_up_since_;
  base::Instant next_quorum_warning_{};
};

}  // namespace member
