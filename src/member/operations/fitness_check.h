// Checks whether members can be counted on, for the quorum and as leaders. Nothing is cached: a member is fit only if, after it
// was asked, it has
//   - completed a linearizable read, so it reaches a leader that has a quorum, and has applied all that was acknowledged;
//   - those entries in its own WAL, so its disk works;
//   - no known damage, and no shutdown in progress.
// Go etcd is asked for a page that needs a linearizable read. Its disk is not checked.
// Owner: core loop.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "browse.pb.h"
#include "cluster/config.h"
#include "cluster/membership.h"
#include "member/alarms.h"
#include "member/consensus.h"
#include "member/environment.h"
#include "member/observe/health.h"
#include "peer/fetch.h"

namespace member {

class DiskLiveness;
class RaftDriver;
class Reconfiguration;
class SelfRepair;

// GET on the peer port; returns a MemberFitness.
inline constexpr std::string_view kFitnessPage = "/members/fitness";

class FitnessCheck {
 public:
  static constexpr base::Duration kSelfCheckTimeout = std::chrono::seconds(2);
  static constexpr base::Duration kPeerCheckTimeout = kSelfCheckTimeout + std::chrono::seconds(1);
  static constexpr size_t kSurveyWaitersMax = 256;

  // All outlive the check.
  struct Parts {
    const cluster::Config& config;
    const Environment& environment;
    const cluster::Membership& membership;
    const Alarms& alarms;
    const Health& health;
    const SelfRepair& repair;
    const DiskLiveness& disk;
    const RaftDriver& driver;
    const Reconfiguration& reconfiguration;
    Consensus& consensus;
    std::function<uint32_t()> leader_priority;
  };
  using Done = std::function<void(browsepb::MemberFitness)>;
  using SurveyDone = std::move_only_function<void(const base::Result<browsepb::FitnessResponse>&)>;

  explicit FitnessCheck(const Parts& parts) : parts_(parts) {}
  // From now on every member is reported as unfit.
  void stop() { stopped_ = true; }

  // Reports that link as down for as long as the transport may need to notice it.
  void on_link_cut(base::NodeId id);

  // This member's, except for its WAL, which takes time to check.
  browsepb::Condition condition() const;
  // This member's report, without any further check.
  browsepb::MemberFitness own_fitness(const browsepb::Condition& own, bool has_caught_up) const;

  // Each callback runs once, possibly before the function returns.
  void check_self(Done done);
  // Any member, including this one. `page`: kFitnessPage, or another page with the same response.
  void check(const cluster::Member& member, std::string_view page, Done done);
  // All members. kUnavailable: no leader confirms the member list. If it or the term changes, all are checked again.
  // One survey runs at a time; the calls that arrive meanwhile share the next one.
  void survey(SurveyDone done);
  // Whether this member has joined the others since it started (judge_joining). After the first success the answer is always
  // ok, so that the restart of another member does not make this one unready.
  void check_joined(Consensus::Done done);

 private:
  void linearizable_read(Consensus::Done done);
  void wait_for_wal(base::Index index, base::Instant deadline, Done done);
  void request_page(const cluster::Member& member, std::string_view page, std::function<void(base::Result<peer::Answer>)> done);
  browsepb::MemberFitness read_report(base::NodeId id, const base::Result<peer::Answer>& answer) const;
  browsepb::MemberFitness read_linearizable_page(base::NodeId id, const base::Result<peer::Answer>& answer) const;
  void start_survey();
  void run_survey();
  void check_all();
  void finish_survey(const base::Result<browsepb::FitnessResponse>& result);

  const Parts parts_;
  std::vector<SurveyDone> surveying_;  // wait for the running survey; empty: none runs
  std::vector<SurveyDone> queued_;     // wait for the next one
  std::map<base::NodeId, base::Instant> cut_until_;
  bool has_joined_ = false;
  bool stopped_ = false;
};

}  // namespace member
