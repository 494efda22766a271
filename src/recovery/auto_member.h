// The part of --initial-cluster-state auto that runs inside a member: it answers waiting members and admits them, promotes this
// member while it is a learner, updates its peer URLs after a move, reports a lost quorum, and stops this member if it must
// give way to another history. It exists only with that flag. Owner: core loop.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "base/status.h"
#include "cluster/membership.h"
#include "member/consensus.h"
#include "member/environment.h"
#include "member/integrity/lineage_keeper.h"
#include "member/waiters.h"
#include "mvcc/store.h"
#include "raft/types.h"
#include "recovery/protocol.h"

namespace member {
class Access;
class Health;
class RaftDriver;
class Reconfiguration;
class SelfRepair;
}  // namespace member

namespace recovery {

// A learner is promoted once it has been caught up for this long.
inline constexpr base::Duration kCaughtUpBeforePromotion = std::chrono::seconds(10);
inline constexpr size_t kJoinRequestsMax = 16;

class AutoMember {
 public:
  using Done = std::function<void(const base::Status&)>;

  struct Parts {
    const cluster::Config& config;
    const member::Environment& environment;
    const cluster::Membership& membership;
    const mvcc::Store& store;
    const member::Access& access;
    member::LineageKeeper& lineage;
    const member::Health& health;
    const member::SelfRepair& repair;
    const member::RaftDriver& driver;
    member::Reconfiguration& reconfiguration;
    member::Consensus& consensus;
  };

  // The core loop must not run after this or one of its parts is destroyed.
  explicit AutoMember(Parts parts);

  // `start_over` closes this member, so that the decision of a start (decision.h) is made again.
  void set_start_over(std::function<void()> start_over) { start_over_ = std::move(start_over); }
  Report report() const;
  // Makes the next membership changes for the member that sent `body`, a JoinRequest. Errors: kInvalidArgument,
  // kPermissionDenied; others may be retried.
  void admit(std::string_view body, Done done);

 private:
  struct Join;
  // Where this process answers: at the URLs of its entry in a member list, only at the advertised ones, or at neither.
  enum class Move { kNone, kMoved, kUnreachable };

  base::Status check_address(const Join& join) const;
  void check_joiner(const std::shared_ptr<Join>& join);
  void check_predecessor(const std::shared_ptr<Join>& join);
  void change_membership(const std::shared_ptr<Join>& join);
  void request_report(const cluster::Member& member, std::function<void(const base::Result<peer::Answer>&)> done);

  void tick();
  void measure_catch_up();
  void propose_promotion();
  void warn_without_quorum();
  void check_own_address();
  void ask_for_own_address();
  void check_move(const cluster::Member& entry, std::function<void(Move)> done);
  void announce_move(const cluster::Member& entry, const cluster::Member& via);
  void ask_for_self(const std::vector<std::string>& urls, std::function<void(bool is_there)> done);
  std::vector<Contact> absent_members() const;
  void look_for_other_lineages();
  void compare_lineage(const Contact& contact);
  base::Instant now() const;
  // Turns true when a request that begins now has timed out.
  std::function<bool()> request_expiry() const;
  base::NodeId self() const { return parts_.membership.self(); }
  bool is_learner() const { return parts_.membership.is_learner(self()); }

  const Parts parts_;
  net::UrlsMap founders_;             // --initial-cluster
  std::function<void()> start_over_;  // null once it has run
  size_t joins_ = 0;
  const Join* replacing_ = nullptr;  // from the removal of its predecessor until it is answered
  // By their peer URLs, the joiners that came back at a listed address and whose predecessor this member removes.
  std::map<std::vector<std::string>, base::NodeId> awaited_;
  bool promotion_step_running_ = false;
  std::optional<base::Instant> caught_up_since_;
  base::Instant next_quorum_warning_{};
  base::Instant next_lineage_warning_{};
  base::Instant next_look_{};
  base::Instant next_address_question_ = now() + kReportTimeout;
  bool is_checking_address_ = false, is_address_right_ = false, has_moved_ = false;
};

}  // namespace recovery
