#include "member/operations/leader_placement.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "base/bytes.h"
#include "base/gather.h"
#include "base/log.h"
#include "cluster/member_client.h"
#include "member/maintenance/quota.h"
#include "member/repair/disk_liveness.h"
#include "member/repair/self_repair.h"
#include "member/replication/raft_driver.h"

namespace member {
namespace {

using base::Code;
using base::NodeId;

constexpr std::string_view kProbePage = "/raft/probing";  // Every release of etcd answers it at once.
// Questions are repeated once per check interval, so an older offer has a successor that is late.
constexpr base::Duration kOfferAgeMax = 2 * LeaderPlacement::kCheckInterval;

// What distance adds to a request: one round trip, and another if it needs a new connection.
base::Duration distance_to(const Environment& environment, NodeId id) {
  return environment.peers != nullptr ? 2 * environment.peers->round_trip(id) : base::Duration(0);
}

const char* transfer_message(LeaderChoice::Reason reason, Handicap handicap) {
  if (reason == LeaderChoice::Reason::kHandicapWithUnknownLinks)
    return "writes have stalled; pausing heartbeats to allow an election";
  if (reason == LeaderChoice::Reason::kBlockedDials)
    return "a voter cannot connect to this member; transferring the leadership";
  switch (handicap) {
    case Handicap::kStalledLog:
      return "WAL writes have stalled; transferring the leadership";
    case Handicap::kBlockedStore:
      return "writes to the store have stalled; transferring the leadership";
    case Handicap::kFailedHealth:
      return "this member refuses clients; transferring the leadership";
    case Handicap::kUnreadableStore:
      return "the local store is unreadable; transferring the leadership";
    case Handicap::kFullDisk:
      return "the disk is nearly full; transferring the leadership";
    case Handicap::kNone:
      break;
  }
  return "another member reaches a voter that this one does not; transferring the leadership";
}

std::set<NodeId> unreached_by(const browsepb::MemberFitness& fitness) {
  std::set<NodeId> ids;
  for (const uint64_t id : fitness.unreached_peers()) ids.emplace(id);
  return ids;
}

}  // namespace

void LeaderPlacement::tick() {
  observe_self();
  const bool uses_priorities = priority() != cluster::kDefaultLeaderPriority || clock_.now() < in_use_until_;
  std::erase_if(voters_, [this](const auto& voter) {
    return membership_.find(voter.first) == nullptr || membership_.is_learner(voter.first);
  });
  for (const auto& [id, member] : membership_.members()) {
    if (member.is_learner) continue;
    Voter& voter = voters_[id];
    if (!uses_priorities) voter.checks = {};
    const peer::Transport* peers = parts_.environment.peers;
    if (peers == nullptr || peers->is_dialed_by(id) || !responds(id)) voter.dialed_at = clock_.now();
  }
  publish_candidacies();
  lacks_successor_ = false;
  const bool is_leaving = driver_.leader() == membership_.self() && !driver_.leads();
  if (driver_.leader() == base::kNoNode || is_leaving) return;
  if (leader_ != driver_.leader() || term_ != driver_.term()) on_new_leader();

  const bool hands_over = driver_.leads() && handicap_ != Handicap::kNone;
  if (hands_over && voters_.size() > 1) append_marker();
  // Before the next checks start: a member that takes a whole interval to respond would otherwise always be in one.
  const LeadershipFacts facts = gather_facts();
  if (const std::optional<LeaderChoice> choice = choose_leader(facts)) return transfer(*choice);
  lacks_successor_ = hands_over && std::ranges::none_of(facts.voters, [](const auto& pair) {
                       const VoterFacts& voter = pair.second;
                       const bool declines = voter.offer && (!voter.offer->is_willing || voter.offer->has_handed_over);
                       return voter.responds && !voter.is_paused && !declines;
                     });

  const bool lacks_link =
      std::ranges::any_of(facts.voters, [](const auto& pair) { return pair.second.is_silent || pair.second.does_not_dial; });
  for (const auto& [id, voter] : facts.voters) {
    if (uses_priorities) check(*membership_.find(id));
    if ((hands_over || lacks_link) && voter.responds) ask_for_offer(*membership_.find(id));
  }
}

// --- this member ---

Handicap LeaderPlacement::find_handicap() const {
  if (parts_.disk.log_wait() >= kElectionsUntilStuck * election_timeout_) return Handicap::kStalledLog;
  if (parts_.disk.apply_wait() >= kElectionsUntilStuck * election_timeout_) return Handicap::kBlockedStore;
  // A diverged leader would send its data to the followers in snapshots, and one with a corrupt store can send none.
  if (!parts_.health.failure().ok()) return Handicap::kFailedHealth;
  if (driver_.is_store_unreadable() || parts_.repair.is_damage_confirmed()) return Handicap::kUnreadableStore;
  return parts_.quota.should_leave_writes_to_others() ? Handicap::kFullDisk : Handicap::kNone;
}

void LeaderPlacement::observe_self() {
  const base::Instant now = clock_.now();
  if (const Handicap found = find_handicap(); std::exchange(handicap_, found) != found) {
    handicap_since_ = now;
    is_marker_current_ = false;
  }
  if (handicap_ != Handicap::kNone && now < declines_until_) declines_until_ = std::max(declines_until_, now + kPauseMax);
}

void LeaderPlacement::on_new_leader() {
  leader_ = driver_.leader();
  term_ = driver_.term();
  leader_since_ = handicap_since_ = clock_.now();
  is_marker_current_ = false;
  for (auto& [id, voter] : voters_) {
    voter.checks.next_check = clock_.now();
    if (voter.checks.eligible_at) voter.checks.eligible_at = clock_.now() + initial_pause_of(voter);
  }
}

// A voter that acknowledges the marker has finished a sync which began after the handicap. On equally slow disks, the leader's
// own write ends before that.
void LeaderPlacement::append_marker() {
  // If only the last marker waits for the WAL, no client does. Another would keep a slow disk busy for ever.
  if (is_marker_current_ || (handicap_ == Handicap::kStalledLog && driver_.log().last_index() == marker_)) return;
  is_marker_current_ = driver_.append_empty_entry();
  if (is_marker_current_) marker_ = driver_.log().last_index();
}

// --- the decision ---

LeadershipFacts LeaderPlacement::gather_facts() const {
  const base::Instant now = clock_.now();
  LeadershipFacts all{
      .self = membership_.self(), .leader = leader_, .handicap = handicap_, .priority = parts_.config.leader_priority};
  for (const auto& [id, voter] : voters_) {
    VoterFacts& facts = all.voters[id];
    if (const std::optional<raft::PeerStatus> peer = driver_.raft().peer(id)) {
      facts.responds = responds(id);
      facts.is_silent = is_silent(id);
      facts.has_synced = is_marker_current_ && peer->match >= marker_;
      facts.match = peer->match;
      facts.does_not_dial = now - voter.dialed_at >= election_timeout_;
    }
    facts.is_paused = voter.attempted_at >= leader_since_ && now < voter.attempted_at + voter.pause;
    // An offer takes our request, and those of the voter.
    const base::Duration age_max = kOfferAgeMax + 2 * distance_to(parts_.environment, id);
    if (voter.offer_asked_at >= std::max(handicap_since_, now - age_max)) facts.offer = voter.offer;

    const Checks& checks = voter.checks;
    const bool is_late = checks.checking && now - checks.checked_at > kResponseTimeout;
    facts.priority = checks.priority;
    facts.ignores_priorities = checks.eligible_at && !checks.self_reported;
    facts.is_proven = checks.eligible_at && checks.checked_at >= *checks.eligible_at && !is_late && !awaits_first_checks();
    facts.is_being_checked = checks.checking;
    facts.lacks_links = lacks_links_of_leader(id);
  }
  return all;
}

void LeaderPlacement::transfer(const LeaderChoice& choice) {
  Voter& target = voters_.at(choice.successor);
  // A failed transfer blocks writes for an election timeout, so the next attempt waits in any case.
  target.pause = std::min(2 * pause_of(target), kPauseMax);
  target.attempted_at = clock_.now();
  const std::string self = base::hex(membership_.self().value()), successor = base::hex(choice.successor.value());
  if (choice.reason == LeaderChoice::Reason::kPriority) {
    const uint32_t leader_priority = driver_.leads() ? parts_.config.leader_priority : cluster::kDefaultLeaderPriority;
    base::log::info("transferring the leadership to a member with a higher priority",
                    {{"local-member-id", self},
                     {"current-leader-member-id", base::hex(leader_.value())},
                     {"current-leader-priority", leader_priority},
                     {"transferee-member-id", successor},
                     {"transferee-priority", target.checks.priority},
                     base::log::shown()});
  } else {
    // A member that was still resting rests twice as long, and makes no offer in the first half.
    const bool was_resting = clock_.now() < declines_until_;
    declines_until_ = clock_.now() + kPauseMax;
    if (was_resting) declines_until_ += kPauseMax;
    base::log::warn(transfer_message(choice.reason, handicap_),
                    {{"local-member-id", self}, {"transferee-member-id", successor}, base::log::shown()});
  }
  // Under the new leader, both ends of a cut link will look fit, although they are no quorum without it.
  if (choice.reason == LeaderChoice::Reason::kCutLink) {
    for (const NodeId id : target.offer->gained) parts_.fitness.on_link_cut(id);
  }
  if (choice.reason == LeaderChoice::Reason::kHandicapWithUnknownLinks) return driver_.fall_silent();
  driver_.transfer_leader(choice.successor);
}

base::Duration LeaderPlacement::pause_of(const Voter& voter) const {
  return clock_.now() - voter.attempted_at < kPauseResetAfter ? voter.pause : kPauseMin;
}

// --- offers ---

bool LeaderPlacement::responds(NodeId id) const {
  const std::optional<raft::PeerStatus> peer = driver_.raft().peer(id);
  return peer && peer->silent_ticks <= parts_.config.election_ticks() / 2;
}

bool LeaderPlacement::is_silent(NodeId id) const {
  const std::optional<raft::PeerStatus> peer = driver_.raft().peer(id);
  return peer && peer->silent_ticks >= uint64_t{kElectionsUntilStuck} * parts_.config.election_ticks() &&
         clock_.now() - leader_since_ >= kElectionsUntilStuck * election_timeout_;
}

void LeaderPlacement::test_link(NodeId id, std::function<void(Code)> done) {
  const cluster::Member* member = membership_.find(id);
  if (member == nullptr || parts_.environment.members == nullptr) return done(Code::kUnavailable);
  peer::Question question;
  question.target = kProbePage;
  const base::Duration timeout = kResponseTimeout + distance_to(parts_.environment, id);
  const auto on_answer = [&clock = clock_, deadline = clock_.now() + timeout,
                          done = std::move(done)](const base::Result<peer::Answer>& answer) {
    // A proxy in front of a member that is down answers with a 5xx status.
    if (answer.ok()) return done(answer->status < 500 ? Code::kOk : Code::kUnavailable);
    // The error of a dial that times out has the same code as a refusal.
    done(clock.now() >= deadline ? Code::kDeadlineExceeded : Code::kUnavailable);
  };
  parts_.environment.members->ask(*member, std::move(question), timeout, on_answer);
}

void LeaderPlacement::make_offer(FitnessCheck::Done done) {
  std::vector<NodeId> others = driver_.conf_state().voters;
  std::erase(others, membership_.self());
  const auto on_tested = [this, others, done = std::move(done)](const std::vector<Code>& results) {
    browsepb::MemberFitness offer = parts_.fitness.own_fitness(parts_.fitness.condition(), true);
    const bool is_unable = handicap_ != Handicap::kNone || clock_.now() < declines_until_ - kPauseMax;
    if (offer.problem().empty() && is_unable) offer.set_problem("declines to lead");
    offer.set_has_handed_over(clock_.now() < declines_until_);
    offer.set_store_write_ms(static_cast<uint64_t>(parts_.disk.store_write_time() / std::chrono::milliseconds(1)));
    offer.clear_unreached_peers();
    for (size_t i = 0; i < others.size(); ++i) {
      if (results[i] != Code::kOk) offer.add_unreached_peers(others[i].value());
    }
    done(std::move(offer));
  };
  base::gather<Code>(others, std::bind_front(&LeaderPlacement::test_link, this), on_tested);
}

void LeaderPlacement::ask_for_offer(const cluster::Member& member) {
  Voter& voter = voters_.at(member.id);
  const base::Instant now = clock_.now();
  if (voter.asking || (voter.asked_at >= handicap_since_ && now - voter.asked_at < kCheckInterval)) return;
  voter.asking = true;
  voter.asked_at = now;
  parts_.fitness.check(member, kOfferPage, std::bind_front(&LeaderPlacement::on_offer, this, member.id, now));
}

// The marker proves nothing about a voter's store.
bool LeaderPlacement::accepts_store(uint64_t write_ms, base::Instant asked_at) const {
  const base::Duration age = handicap_ == Handicap::kNone ? base::Duration(0) : asked_at - handicap_since_;
  // Any working store is better than the other handicaps, once a voter with a fast one has had its chance.
  if (handicap_ != Handicap::kBlockedStore && age >= election_timeout_) return true;
  // Among equally slow stores, the leader does not wait for as long as two writes take.
  const base::Duration waited = kElectionsUntilStuck * election_timeout_ + age;
  return std::cmp_less_equal(write_ms, waited / 2 / std::chrono::milliseconds(1));
}

void LeaderPlacement::on_offer(NodeId id, base::Instant asked_at, const browsepb::MemberFitness& fitness) {
  const auto found = voters_.find(id);
  if (found == voters_.end()) return;
  Voter& voter = found->second;
  voter.asking = false;
  voter.offer_asked_at = asked_at;
  voter.offer = Offer{.is_willing = fitness.problem().empty() && accepts_store(fitness.store_write_ms(), asked_at),
                      .has_handed_over = fitness.has_handed_over()};
  if (fitness.self_reported()) voter.offer->unreached = unreached_by(fitness);
  // Our request comes second, so a member that has just started answers it too.
  for (const NodeId other : driver_.conf_state().voters) {
    const bool is_in_question = voter.offer->unreached ? is_silent(other) && !voter.offer->unreached->contains(other)
                                                       : handicap_ != Handicap::kNone && other != leader_ && !responds(other);
    if (is_in_question) test_link(other, std::bind_front(&LeaderPlacement::on_link_tested, this, id, other));
  }
}

void LeaderPlacement::on_link_tested(NodeId offerer, NodeId other, Code result) {
  const auto found = voters_.find(offerer);
  if (found == voters_.end() || !found->second.offer) return;
  Offer& offer = *found->second.offer;
  if (offer.unreached && !offer.unreached->contains(other) && result != Code::kOk) offer.gained.insert(other);
  // Without pre-votes, a follower that fails to be elected would depose us, and nobody would serve reads.
  if (!parts_.config.pre_vote) return;
  // A member that refuses the connection is down.
  if (!offer.unreached && result != Code::kUnavailable) offer.possibly_reached.insert(other);
}

// --- priorities ---

void LeaderPlacement::check(const cluster::Member& member) {
  Checks& checks = voters_.at(member.id).checks;
  if (checks.checking || clock_.now() < checks.next_check) return;
  checks.checking = true;
  checks.checked_at = clock_.now();
  checks.next_check = checks.checked_at + kCheckInterval;
  parts_.fitness.check(member, priority() != cluster::kDefaultLeaderPriority ? kPriorityPage : kFitnessPage,
                       std::bind_front(&LeaderPlacement::on_checked, this, member.id));
}

void LeaderPlacement::on_checked(NodeId id, const browsepb::MemberFitness& fitness) {
  const auto found = voters_.find(id);
  if (found == voters_.end()) return;
  Checks& checks = found->second.checks;
  const bool is_fit = fitness.problem().empty();
  checks.checking = false;
  checks.answered_at = clock_.now();
  checks.self_reported = fitness.self_reported();
  checks.unsound = fitness.unsound();
  checks.unreached = unreached_by(fitness);
  if (fitness.self_reported()) {
    checks.priority = fitness.leader_priority();
  } else if (is_fit) {
    checks.priority = cluster::kDefaultLeaderPriority;
  }
  if (!is_fit) {
    checks.eligible_at.reset();
  } else if (!checks.eligible_at) {
    checks.eligible_at = std::max(checks.checked_at, leader_since_) + initial_pause_of(found->second);
  }
  publish_candidacies();
}

// A leader that stops or is removed chooses its successor by the same facts.
void LeaderPlacement::publish_candidacies() {
  std::map<NodeId, RaftDriver::Candidacy> candidacies;
  for (const auto& [id, voter] : voters_) {
    candidacies[id] = {lacks_links_of_leader(id) ? 0 : voter.checks.priority, voter.checks.unsound};
  }
  driver_.set_candidacies(std::move(candidacies));
}

// How long a voter must be fit under this leader before the first attempt.
base::Duration LeaderPlacement::initial_pause_of(const Voter& voter) const {
  return leader_ == membership_.self() && parts_.config.leader_priority == 0 ? base::Duration(0) : pause_of(voter);
}

// Either end of a link may be the first to report it. A leader that reports nothing is taken to reach all.
bool LeaderPlacement::lacks_links_of_leader(NodeId id) const {
  const auto reports = [this](NodeId from, NodeId to) {
    const auto voter = voters_.find(from);
    return voter != voters_.end() && voter->second.checks.unreached.contains(to);
  };
  return std::ranges::any_of(membership_.members(), [&](const auto& member) {
    const NodeId other = member.first;
    return (reports(id, other) && !reports(leader_, other)) ||
           (other != leader_ && reports(other, id) && !reports(other, leader_));
  });
}

// The previous leader may be the only member that knows of a cut link.
bool LeaderPlacement::awaits_first_checks() const {
  return std::ranges::any_of(voters_, [this](const auto& pair) {
    return pair.second.checks.answered_at < leader_since_ &&
           clock_.now() - leader_since_ < kResponseTimeout + distance_to(parts_.environment, pair.first);
  });
}

}  // namespace member
