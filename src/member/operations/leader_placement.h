// Gathers the facts for leader_choice.h once per tick, and starts the transfer that it chooses. Owner: core loop.
//
// Priorities are not replicated. A member with a priority other than the default checks all voters once per kCheckInterval, at
// kPriorityPage. That request makes the other members do the same for a while. A leader that has a handicap, or lacks a link to
// a voter, asks the others for an offer at kOfferPage. A healthy cluster without --leader-priority sends no requests.
//
// Invariants: a member that has a handicap makes no offer and reports priority 0. One that has given up the leadership reports
// priority 0 until it has had no handicap for kPauseMax. Each attempt doubles the pause before the next one with the same
// voter. Unless the leader has priority 0, a voter must pass every check for that pause before its priority counts.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string_view>

#include "base/clock.h"
#include "member/operations/fitness_check.h"
#include "member/operations/leader_choice.h"

namespace member {

class DiskLiveness;
class Quota;
class SelfRepair;

// GET on the peer port: kFitnessPage, requested by a member that has a priority.
inline constexpr std::string_view kPriorityPage = "/members/priority";
// GET on the peer port; returns a MemberFitness that says whether the member would lead, and which voters it reaches right now.
inline constexpr std::string_view kOfferPage = "/members/offer";

class LeaderPlacement {
 public:
  static constexpr base::Duration kCheckInterval = std::chrono::seconds(1);
  static constexpr base::Duration kInUseDuration = std::chrono::seconds(10);  // after a request for kPriorityPage
  // For the best voter's check, before the next is tried; and for a request that tests a link.
  static constexpr base::Duration kResponseTimeout = std::chrono::milliseconds(500);
  static constexpr base::Duration kPauseMin = std::chrono::seconds(5);
  static constexpr base::Duration kPauseMax = std::chrono::seconds(60);
  static constexpr base::Duration kPauseResetAfter = std::chrono::minutes(2);
  // In election timeouts: until a member that waits for its disk is stuck, and a voter that does not respond is silent.
  static constexpr int kElectionsUntilStuck = 2;

  // All outlive this.
  struct Parts {
    const cluster::Config& config;
    const Environment& environment;
    const cluster::Membership& membership;
    const Health& health;
    const SelfRepair& repair;
    const DiskLiveness& disk;
    const Quota& quota;
    RaftDriver& driver;
    FitnessCheck& fitness;
  };

  explicit LeaderPlacement(const Parts& parts) : parts_(parts) {}

  // Once per heartbeat interval.
  void tick();
  // Another member has a priority.
  void on_priorities_in_use() { in_use_until_ = clock_.now() + kInUseDuration; }
  // The response of kOfferPage. `done` runs once, possibly before this returns.
  void make_offer(FitnessCheck::Done done);

  // What this member reports to the others.
  uint32_t priority() const { return declines() ? 0 : parts_.config.leader_priority; }
  // This member leads with a handicap, and no voter that responds is left to take over.
  bool lacks_successor() const { return lacks_successor_; }

 private:
  // What the periodic checks have found.
  struct Checks {
    uint32_t priority = cluster::kDefaultLeaderPriority;  // as last reported
    bool self_reported = false;                           // in the last check
    bool unsound = false;
    std::set<base::NodeId> unreached;  // the members that it has no connection to
    bool checking = false;
    base::Instant checked_at{};  // the start of the latest check
    base::Instant answered_at{};
    base::Instant next_check{};
    // Present while it is fit: a check that starts at or after this time may lead to a transfer.
    std::optional<base::Instant> eligible_at;
  };
  struct Voter {
    Checks checks;
    std::optional<Offer> offer;
    base::Instant offer_asked_at{};
    base::Instant asked_at{};  // for the latest offer, which may not have arrived
    bool asking = false;
    base::Instant dialed_at{};  // the last tick at which it had a stream to this member, or did not respond to it
    base::Duration pause = kPauseMin;
    base::Instant attempted_at{};
  };

  bool declines() const { return handicap_ != Handicap::kNone || clock_.now() < declines_until_; }
  Handicap find_handicap() const;
  void observe_self();
  void on_new_leader();
  void append_marker();
  LeadershipFacts gather_facts() const;
  void transfer(const LeaderChoice& choice);

  void ask_for_offer(const cluster::Member& member);
  bool accepts_store(uint64_t write_ms, base::Instant asked_at) const;
  void on_offer(base::NodeId id, base::Instant asked_at, const browsepb::MemberFitness& fitness);
  void test_link(base::NodeId id, std::function<void(base::Code)> done);
  void on_link_tested(base::NodeId offerer, base::NodeId other, base::Code result);
  bool responds(base::NodeId id) const;
  bool is_silent(base::NodeId id) const;

  void check(const cluster::Member& member);
  void on_checked(base::NodeId id, const browsepb::MemberFitness& fitness);
  void publish_candidacies();
  base::Duration pause_of(const Voter& voter) const;
  base::Duration initial_pause_of(const Voter& voter) const;
  bool lacks_links_of_leader(base::NodeId id) const;
  bool awaits_first_checks() const;

  const Parts parts_;
  const base::Clock& clock_ = parts_.environment.loop.clock();
  const cluster::Membership& membership_ = parts_.membership;
  RaftDriver& driver_ = parts_.driver;
  const base::Duration election_timeout_ = std::chrono::milliseconds(parts_.config.election_ms);

  std::map<base::NodeId, Voter> voters_;  // including this member
  base::Instant in_use_until_{};
  base::NodeId leader_ = base::kNoNode;  // and its term, as of the last tick
  base::Term term_;
  base::Instant leader_since_{};

  Handicap handicap_ = Handicap::kNone;
  base::Instant handicap_since_{};  // or since the leader changed, if that is later
  base::Index marker_;              // the last empty entry that this member appended to test the followers' disks
  bool is_marker_current_ = false;  // it was appended since handicap_since_
  base::Instant declines_until_{};
  bool lacks_successor_ = false;
};

}  // namespace member
