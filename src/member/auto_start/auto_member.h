// The part of --initial-cluster-state auto that runs inside a member: it answers waiting members and admits them, promotes this
// member while it is a learner, reports a lost quorum, and stops this member if its cluster was restored or forced without
// it. It exists only with that flag. Owner: core loop.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "base/status.h"
#include "cluster/membership.h"
#include "datadir/auto_start/protocol.h"
#include "member/consensus.h"
#include "member/environment.h"
#include "member/lineage_keeper.h"
#include "member/waiters.h"
#include "raft/types.h"

namespace cluster {
struct Config;
}

namespace member {

class Health;
class RaftDriver;
class Reconfiguration;

// A learner is promoted once it has been caught up for this long.
inline constexpr base::Duration kCaughtUpBeforePromotion = std::chrono::seconds(10);
inline constexpr size_t kJoinRequestsMax = 16;

class AutoMember {
 public:
  using Done = std::function<void(const base::Status&)>;

  struct Parts {
    const cluster::Config& config;
    const Environment& environment;
    const cluster::Membership& membership;
    const datadir::Lineage& lineage;
    LineageKeeper::OtherIncarnations& other_incarnations;
    const Health& health;
    const RaftDriver& driver;
    Reconfiguration& reconfiguration;
    Consensus& consensus;
    std::function<void()> leave;  // stops this member as a removal does
  };

  // The core loop must not run after this or one of its parts is destroyed.
  explicit AutoMember(Parts parts);

  // `start_over` closes this member, so that it takes the cluster id that the members which were restored with it have.
  void set_start_over(std::function<void()> start_over) { start_over_ = std::move(start_over); }
  datadir::auto_start::Report report() const;
  // Makes the next membership change for the member that sent `body`, a JoinRequest. Errors: kInvalidArgument,
  // kPermissionDenied; others may be retried.
  void admit(std::string_view body, Done done);

 private:
  struct Join;
  void check_joiner(const std::shared_ptr<Join>& join);
  void check_predecessor(const std::shared_ptr<Join>& join);
  void change_membership(const std::shared_ptr<Join>& join);
  void request_report(const cluster::Member& member, std::function<void(const base::Result<peer::Answer>&)> done);

  void tick();
  void measure_catch_up();
  void propose_promotion();
  void warn_without_quorum();
  std::vector<cluster::Member> absent_members() const;
  void look_for_later_incarnation();
  void leave_if_superseded(const std::string& founder_name, const std::vector<std::string>& urls,
                           const base::Result<peer::Answer>& answer);
  void warn_of_superseded(const std::string& url, const datadir::auto_start::Report& report);
  void warn_of_sibling(const std::string& url, const std::string& name, const std::optional<std::string>& reason);
  base::Instant now() const;
  base::NodeId self() const { return parts_.membership.self(); }
  bool is_learner() const { return parts_.membership.is_learner(self()); }

  const Parts parts_;
  std::function<void()> start_over_;  // null once it has run
  size_t joins_ = 0;
  bool promotion_step_running_ = false;
  std::optional<base::Instant> caught_up_since_;
  base::Instant next_quorum_warning_{};
  base::Instant next_sibling_warning_{};
  base::Instant next_look_{};
  std::set<base::NodeId> reported_superseded_;
};

}  // namespace member
