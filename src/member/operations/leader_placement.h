// Gathers the facts for leader_choice.h once per tick, and starts the transfer that it chooses. Owner: core loop.
//
// A leader that has a handicap, waits for its disk or lacks a link to a voter asks the others for an offer. A member with a
// priority other than the default checks all voters, which makes them do the same for a while. Otherwise no requests are sent.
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
class SpaceLimit;
class SelfRepair;

// GET on the peer port: kFitnessPage, requested by a member that has a priority, and by a leader that hands over for a link.
inline constexpr std::string_view kPriorityPage = "/members/priority", kLinkMovePage = "/members/link-move";
// GET on the peer port; returns a MemberFitness that says whether the member would lead, and which voters it reaches right now.
inline constexpr std::string_view kOfferPage = "/members/offer";

class LeaderPlacement {
 public:
  static constexpr base::Duration kCheckInterval = std::chrono::seconds(1);
  static constexpr base::Duration kInUseDuration = std::chrono::seconds(10);  // after a request for kPriorityPage
  // For the best voter's check, before the next is tried; and for the test of a link.
  static constexpr base::Duration kResponseTimeout = std::chrono::milliseconds(500);
  static constexpr base::Duration kPauseMin = std::chrono::seconds(5), kPauseMax = std::chrono::seconds(60);
  static constexpr base::Duration kPauseResetAfter = std::chrono::minutes(2);

  struct Parts {  // All outlive this.
    const cluster::Config& config;
    const Environment& environment;
    const cluster::Membership& membership;
    const Health& health;
    const SelfRepair& repair;
    const DiskLiveness& disk;
    const SpaceLimit& quota;
    RaftDriver& driver;
    FitnessCheck& fitness;
  };

  explicit LeaderPlacement(const Parts& parts) : parts_(parts) {}

  void tick();  // once per heartbeat interval
  void on_priorities_in_use() { in_use_until_ = clock_.now() + kInUseDuration; }
  void on_link_move() { links_wait_until_ = clock_.now() + kPauseMax; }
  // The response of kOfferPage. `done` runs once, possibly before this returns.
  void make_offer(FitnessCheck::Done done);

  // What this member reports to the others.
  uint32_t priority() const { return handicap_ != Handicap::kNone || is_resting() ? 0 : parts_.config.leader_priority; }
  // For a leader that stops or is removed; kNoNode if there is none.
  base::NodeId successor() const { return choose_successor(gather_facts()); }
  // This member leads with a handicap, and no voter that responds is left to take over.
  bool lacks_successor() const { return lacks_successor_; }

 private:
  struct Checks {                                         // What the periodic checks have found.
    uint32_t priority = cluster::kDefaultLeaderPriority;  // as last reported
    bool self_reported = false, unsound = false, checking = false;
    std::set<base::NodeId> unreached;                         // the members that it has no connection to
    base::Instant checked_at{}, answered_at{}, next_check{};  // the first is the start of the latest check
    std::optional<base::Instant> eligible_at;  // present while it is fit: a check that starts then may lead to a transfer
  };
  struct Voter {
    Checks checks;
    // While the leader is in trouble, a voter that responds is asked for an offer, and any other is probed.
    bool asking = false;
    base::Instant asked_at{};
    std::optional<Offer> offer;
    base::Duration store_write_time{0};  // the longest in its offers since store_reported_at
    base::Instant store_reported_at{}, probe_answered_at{};
    bool may_be_running = false;
    // In ticks, because a pause of this process proves nothing: its pending sync, its last one, and since it has had marker_.
    uint64_t waiting_ticks = 0, sync_ticks = 0, ticks_since_sync = 0;
    base::Index match;
    base::Instant dialed_at{};  // the last tick at which it had a stream to this member, or did not respond to it
    base::Duration pause = kPauseMin;
    base::Instant attempted_at{};
  };
  enum class Link { kWorks, kLossy, kRefused, kTimedOut };

  bool is_resting() const { return clock_.now() < rests_until_; }
  Handicap find_handicap() const;
  void observe_self();
  void observe_voters(bool uses_priorities);
  void on_new_leader();
  bool responds(base::NodeId id) const;
  LeadershipFacts gather_facts() const;
  void transfer(const LeaderChoice& choice, const LeadershipFacts& facts);

  void test_link(base::NodeId id, int requests, base::Instant began, base::Duration limit, std::function<void(Link)> done);
  void ask(base::NodeId id);
  void on_offer(Voter& voter, const browsepb::MemberFitness& fitness);

  void check(const cluster::Member& member);
  void on_checked(base::NodeId id, const browsepb::MemberFitness& fitness);
  base::Duration pause_of(const Voter& voter) const;
  base::Duration initial_pause_of(const Voter& voter) const;
  bool lacks_links_of_leader(base::NodeId id) const;

  const Parts parts_;
  const base::Clock& clock_ = parts_.environment.loop.clock();
  const cluster::Membership& membership_ = parts_.membership;
  RaftDriver& driver_ = parts_.driver;
  const base::Duration election_timeout_ = std::chrono::milliseconds(parts_.config.election_ms);

  std::map<base::NodeId, Voter> voters_;  // including this member
  base::NodeId leader_ = base::kNoNode;   // and its term, as of the last tick
  base::Term term_;
  base::Instant leader_since_{}, in_use_until_{}, links_wait_until_{}, link_transfer_until_{};
  base::Instant rests_until_{};  // it has handed over, and had a handicap within kPauseMax
  Handicap handicap_ = Handicap::kNone;
  std::optional<base::Index> marker_;  // a voter that has this entry has finished a sync since the leader's trouble began
  base::Instant marked_at_{};
  bool lacks_successor_ = false;
};

}  // namespace member
