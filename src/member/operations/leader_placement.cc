#include "member/operations/leader_placement.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "base/bytes.h"
#include "base/gather.h"
#include "base/log.h"
#include "cluster/member_client.h"
#include "member/integrity/disk_liveness.h"
#include "member/integrity/self_repair.h"
#include "member/replication/raft_driver.h"
#include "member/space/space_limit.h"

namespace member {
namespace {

using base::Code;
using base::NodeId;

constexpr std::string_view kProbePage = "/raft/probing";  // Every release of etcd answers it at once.
// The test of a link for an offer. TCP takes at least 200 ms to repeat a packet, so a lossy link rarely passes the whole
// series.
constexpr int kRequestsInSeries = 6;
constexpr base::Duration kLaterRequestTimeout = std::chrono::milliseconds(150);
constexpr uint64_t kElectionsUntilCut = 2, kSuccessorLagEntriesMax = 1000;

// What distance adds to a request: one round trip, and another if it needs a new connection.
base::Duration distance_to(const Environment& environment, NodeId id) {
  return environment.peers != nullptr ? 2 * environment.peers->distance(id) : base::Duration(0);
}

const char* transfer_message(LeaderChoice::Reason reason, Handicap handicap, bool has_cut_link) {
  if (reason == LeaderChoice::Reason::kHandicapWithUnknownLinks)
    return "writes have stalled; pausing heartbeats to allow an election";
  if (handicap == Handicap::kStalledLog) return "WAL writes have stalled; transferring the leadership";
  if (handicap == Handicap::kBlockedStore) return "writes to the store have stalled; transferring the leadership";
  if (handicap == Handicap::kFailedHealth) return "this member refuses clients; transferring the leadership";
  if (handicap == Handicap::kUnreadableStore) return "the local store is unreadable; transferring the leadership";
  if (handicap == Handicap::kFullDisk) return "the disk is nearly full; transferring the leadership";
  return has_cut_link ? "another member reaches a voter that this one does not; transferring the leadership"
                      : "a voter cannot connect to this member; transferring the leadership";
}

std::set<NodeId> id_set(const google::protobuf::RepeatedField<uint64_t>& ids) { return {ids.begin(), ids.end()}; }

}  // namespace

void LeaderPlacement::tick() {
  const bool has_leader = driver_.leader() == membership_.self() ? driver_.leads() : driver_.leader() != base::kNoNode;
  if (has_leader && (leader_ != driver_.leader() || term_ != driver_.term())) on_new_leader();
  observe_self();
  const bool uses_priorities = priority() != cluster::kDefaultLeaderPriority || clock_.now() < in_use_until_;
  observe_voters(uses_priorities);
  lacks_successor_ = false;
  if (!has_leader) return;

  // Before the next checks start: a member that takes a whole interval to respond would otherwise always be in one.
  const LeadershipFacts facts = gather_facts();
  if (const std::optional<LeaderChoice> choice = choose_leader(facts)) return transfer(*choice, facts);
  lacks_successor_ = driver_.leads() && handicap_ != Handicap::kNone;
  // A leader that is about to be stuck asks early, so it need not wait for the offers afterwards.
  bool is_in_trouble = handicap_ != Handicap::kNone || parts_.disk.longest_wait() >= election_timeout_;
  for (const auto& [id, voter] : facts.voters) {
    const bool declines = voter.offer && (!voter.offer->is_willing || voter.offer->has_handed_over);
    if (voter.responds && !voter.is_paused && !declines) lacks_successor_ = false;
    if (id != leader_ && facts.may_move_for_links && (!voter.responds || voter.does_not_dial)) is_in_trouble = true;
  }
  for (auto& [id, voter] : voters_) {
    if (uses_priorities) check(*membership_.find(id));
    if (!is_in_trouble || !responds(id)) voter.offer.reset();
    if (is_in_trouble && driver_.leads() && id != leader_) ask(id);
  }
}

// --- observations ---

Handicap LeaderPlacement::find_handicap() const {
  if (parts_.disk.log_wait() >= kElectionsUntilStuck * election_timeout_) return Handicap::kStalledLog;
  if (parts_.disk.apply_wait() >= kElectionsUntilStuck * election_timeout_) return Handicap::kBlockedStore;
  // A diverged leader would send its data to the followers in snapshots, and one with a corrupt store can send none.
  if (!parts_.health.failure().ok()) return Handicap::kFailedHealth;
  if (driver_.is_store_unreadable() || parts_.repair.is_damage_confirmed()) return Handicap::kUnreadableStore;
  return parts_.quota.should_leave_writes_to_others() ? Handicap::kFullDisk : Handicap::kNone;
}

// The marker is the last entry at the start of the wait that made the leader stuck. Any other case needs a new entry.
void LeaderPlacement::observe_self() {
  const Handicap before = std::exchange(handicap_, find_handicap());
  const bool is_sound = handicap_ == Handicap::kNone;
  if (!is_sound && is_resting()) rests_until_ = clock_.now() + kPauseMax;
  const bool is_new_wait = is_sound && clock_.now() - parts_.disk.longest_wait() > marked_at_;
  if (is_new_wait || (before != handicap_ && (before != Handicap::kNone || !is_stuck(handicap_)))) marker_.reset();
  if (marker_ || !(is_sound || (voters_.size() > 1 && driver_.append_empty_entry()))) return;
  marker_ = driver_.log().last_index();
  marked_at_ = clock_.now();
  for (auto& [id, voter] : voters_) voter.ticks_since_sync = 0;
}

void LeaderPlacement::observe_voters(bool uses_priorities) {
  std::erase_if(voters_, [this](const auto& voter) {
    return membership_.find(voter.first) == nullptr || membership_.is_learner(voter.first);
  });
  for (const auto& [id, member] : membership_.members()) {
    if (member.is_learner) continue;
    Voter& voter = voters_[id];
    if (!uses_priorities) voter.checks = {};
    const peer::Transport* peers = parts_.environment.peers;
    if (peers == nullptr || peers->is_dialed_by(id) || !responds(id)) voter.dialed_at = clock_.now();
    const raft::PeerStatus peer = driver_.raft().peer(id).value_or(raft::PeerStatus{.match = driver_.log().last_index()});
    if (std::exchange(voter.match, peer.match) != peer.match) voter.sync_ticks = std::exchange(voter.waiting_ticks, 0);
    if (peer.match < driver_.log().last_index()) ++voter.waiting_ticks;
    voter.ticks_since_sync = marker_ && peer.match >= *marker_ ? voter.ticks_since_sync + 1 : 0;
    if (peer.silent_ticks != parts_.config.election_ticks() / 2 + 1) continue;
    for (auto& [other, one] : voters_) {  // What they have said of it is older than its silence.
      if (one.offer && one.offer->unreached) one.offer->unreached->insert(id);
    }
  }
}

void LeaderPlacement::on_new_leader() {
  leader_ = driver_.leader();
  term_ = driver_.term();
  leader_since_ = clock_.now();
  marker_.reset();
  const bool has_moved_for_link = leader_since_ < std::exchange(link_transfer_until_, {}) && leader_ != membership_.self();
  if (has_moved_for_link) on_link_move();
  for (auto& [id, voter] : voters_) {
    const cluster::Member* const member = membership_.find(id);
    if (has_moved_for_link && member != nullptr) parts_.fitness.check(*member, kLinkMovePage, [](const auto&) {});
    voter.offer.reset();
    voter.checks.next_check = clock_.now();
    if (voter.checks.eligible_at) voter.checks.eligible_at = clock_.now() + initial_pause_of(voter);
  }
}

bool LeaderPlacement::responds(NodeId id) const {
  const std::optional<raft::PeerStatus> peer = driver_.raft().peer(id);
  return peer && peer->silent_ticks <= parts_.config.election_ticks() / 2;
}

// --- the decision ---

LeadershipFacts LeaderPlacement::gather_facts() const {
  const base::Instant now = clock_.now();
  const uint64_t election_ticks = parts_.config.election_ticks();
  LeadershipFacts all{.self = membership_.self(),
                      .leader = driver_.leader(),
                      .handicap = handicap_,
                      .priority = parts_.config.leader_priority,
                      .may_move_for_links = !parts_.config.plain_raft && now >= links_wait_until_,
                      .may_fall_silent = parts_.config.pre_vote};
  // The previous leader may be the only member that knows of a cut link.
  const bool awaits_first_checks = std::ranges::any_of(voters_, [&](const auto& pair) {
    return pair.second.checks.answered_at < leader_since_ &&
           now - leader_since_ < kResponseTimeout + distance_to(parts_.environment, pair.first);
  });
  const Voter unobserved;  // promoted since the last tick
  for (const NodeId id : driver_.conf_state().voters) {
    const Voter& voter = voters_.contains(id) ? voters_.at(id) : unobserved;
    const Checks& checks = voter.checks;
    VoterFacts& facts = all.voters[id];
    if (const std::optional<raft::PeerStatus> peer = driver_.raft().peer(id)) {
      facts.responds = responds(id);
      // An offer may be older than the last probe that was answered by more than two intervals.
      facts.is_cut = peer->silent_ticks >= kElectionsUntilCut * election_ticks &&
                     now - leader_since_ >= kElectionsUntilCut * election_timeout_ &&
                     now - voter.probe_answered_at >= 3 * kCheckInterval;
      facts.may_be_running = voter.may_be_running;
      facts.does_not_dial = now - voter.dialed_at >= election_timeout_;
      // A disk that takes much longer than before may have hung too.
      const bool keeps_up = voter.waiting_ticks <= 1 + 2 * voter.sync_ticks;
      facts.has_synced =
          marker_ && keeps_up && voter.ticks_since_sync > (is_stuck(handicap_) ? kElectionsUntilStuck * election_ticks : 0);
      facts.has_slow_store = voter.offer && voter.store_write_time > std::max(election_timeout_, parts_.disk.apply_wait() / 2);
      facts.has_caught_up = peer->match + kSuccessorLagEntriesMax >= driver_.committed();
      facts.match = peer->match;
    }
    facts.is_paused = voter.attempted_at >= leader_since_ && now < voter.attempted_at + voter.pause;
    facts.is_excluded = checks.unsound || parts_.environment.peers == nullptr || !parts_.environment.peers->reaches(id);
    facts.offer = voter.offer;

    const bool is_late = checks.checking && now - checks.checked_at > kResponseTimeout;
    facts.priority = checks.priority;
    facts.ignores_priorities = checks.eligible_at && !checks.self_reported;
    facts.is_proven = checks.eligible_at && checks.checked_at >= *checks.eligible_at && !is_late && !awaits_first_checks;
    facts.is_being_checked = checks.checking;
    facts.lacks_links = lacks_links_of_leader(id);
  }
  return all;
}

void LeaderPlacement::transfer(const LeaderChoice& choice, const LeadershipFacts& facts) {
  Voter& target = voters_[choice.successor];
  target.pause = std::min(2 * pause_of(target), kPauseMax);
  target.attempted_at = clock_.now();
  const std::string self = base::hex(membership_.self().value()), successor = base::hex(choice.successor.value());
  if (choice.reason == LeaderChoice::Reason::kPriority) {
    base::log::info("transferring the leadership to a member with a higher priority",
                    {{"local-member-id", self},
                     {"current-leader-member-id", base::hex(leader_.value())},
                     {"current-leader-priority", driver_.leads() ? facts.priority : cluster::kDefaultLeaderPriority},
                     {"transferee-member-id", successor},
                     {"transferee-priority", target.checks.priority},
                     base::log::shown()});
    return driver_.transfer_leader(choice.successor);
  }
  bool has_cut_link = false;
  for (const auto& [id, voter] : facts.voters) {
    if (choice.reason != LeaderChoice::Reason::kLink || !voter.is_cut || target.offer->unreached->contains(id)) continue;
    parts_.fitness.on_link_cut(id);  // Under the new leader both ends will look fit, although they are no quorum without it.
    has_cut_link = true;
  }
  if (choice.reason == LeaderChoice::Reason::kLink) link_transfer_until_ = clock_.now() + target.pause;
  base::log::warn(transfer_message(choice.reason, handicap_, has_cut_link),
                  {{"local-member-id", self}, {"transferee-member-id", successor}, base::log::shown()});
  rests_until_ = clock_.now() + kPauseMax;
  marker_.reset();  // Writes wait during an attempt, so the next one needs new evidence.
  if (choice.reason == LeaderChoice::Reason::kHandicapWithUnknownLinks) return driver_.fall_silent();
  // The successor must save the whole log first, which takes a slow disk up to two syncs.
  driver_.transfer_leader(choice.successor, std::min<uint64_t>(2 * target.sync_ticks, 4 * parts_.config.election_ticks()));
}

// --- offers ---

// Sends up to `requests` in turn, and ends early at a failure or kResponseTimeout after `began`. `limit`: for the first one.
void LeaderPlacement::test_link(NodeId id, int requests, base::Instant began, base::Duration limit,
                                std::function<void(Link)> done) {
  const cluster::Member* member = membership_.find(id);
  if (member == nullptr || parts_.environment.members == nullptr) return done(Link::kRefused);
  peer::Question question;
  question.target = kProbePage;
  const auto on_answer = [=, this, done = std::move(done)](const base::Result<peer::Answer>& answer) {
    const bool is_late = answer.status().code() == Code::kDeadlineExceeded || answer.status().cause() == base::Cause::kTimedOut;
    if (is_late) return done(limit == kLaterRequestTimeout ? Link::kLossy : Link::kTimedOut);
    if (!answer.ok() || answer->status >= 500) return done(Link::kRefused);  // as from a proxy before a member that is down
    if (requests == 1 || clock_.now() - began >= kResponseTimeout) return done(Link::kWorks);
    test_link(id, requests - 1, began, kLaterRequestTimeout, done);
  };
  parts_.environment.members->ask(*member, std::move(question), limit + distance_to(parts_.environment, id), on_answer);
}

void LeaderPlacement::make_offer(FitnessCheck::Done done) {
  std::vector<NodeId> others = driver_.conf_state().voters;
  std::erase(others, membership_.self());
  const auto test = [this](NodeId id, std::function<void(Link)> on_tested) {
    test_link(id, kRequestsInSeries, clock_.now(), kResponseTimeout, std::move(on_tested));
  };
  base::gather<Link>(others, test, [this, others, done = std::move(done)](const std::vector<Link>& links) {
    browsepb::MemberFitness offer = parts_.fitness.own_fitness(parts_.fitness.condition(), true);
    if (offer.problem().empty() && handicap_ != Handicap::kNone) offer.set_problem("declines to lead");
    offer.set_has_handed_over(is_resting());
    offer.set_knows_link_move(clock_.now() < links_wait_until_);
    offer.set_store_write_ms(static_cast<uint64_t>(parts_.disk.store_write_time() / std::chrono::milliseconds(1)));
    offer.clear_unreached_peers();
    for (size_t i = 0; i < others.size(); ++i) {
      if (links[i] == Link::kWorks) continue;
      offer.add_unreached_peers(others[i].value());
      if (links[i] != Link::kLossy || !parts_.environment.peers->reaches(others[i]))
        offer.add_disconnected_peers(others[i].value());
    }
    done(std::move(offer));
  });
}

void LeaderPlacement::ask(NodeId id) {
  Voter& voter = voters_.at(id);
  if (voter.asking || clock_.now() - voter.asked_at < kCheckInterval) return;
  voter.asking = true;
  voter.asked_at = clock_.now();
  if (responds(id)) {
    return parts_.fitness.check(*membership_.find(id), kOfferPage, [this, id](const browsepb::MemberFitness& fitness) {
      if (voters_.contains(id)) on_offer(voters_.at(id), fitness);
    });
  }
  test_link(id, 1, clock_.now(), kResponseTimeout, [this, id](Link link) {
    if (!voters_.contains(id)) return;
    Voter& probed = voters_.at(id);
    probed.asking = false;
    probed.may_be_running = link != Link::kRefused;
    if (link == Link::kWorks) probed.probe_answered_at = clock_.now();
  });
}

void LeaderPlacement::on_offer(Voter& voter, const browsepb::MemberFitness& fitness) {
  voter.asking = false;
  Offer offer{.is_willing = fitness.problem().empty(),
              .has_handed_over = fitness.has_handed_over(),
              .knows_link_move = fitness.knows_link_move()};
  if (fitness.self_reported() && !parts_.config.plain_raft) {
    offer.unreached = id_set(fitness.unreached_peers());
    offer.disconnected = id_set(fitness.disconnected_peers());
  }
  if (voter.offer) offer.unreached_before = voter.offer->unreached;
  voter.offer = std::move(offer);
  // After a shared stall, the leader gets two election timeouts for its own store to recover.
  const base::Duration write_time = std::chrono::milliseconds(std::min<uint64_t>(fitness.store_write_ms(), UINT32_MAX));
  const bool is_recent = clock_.now() - voter.store_reported_at <= kElectionsUntilStuck * election_timeout_;
  if (write_time < voter.store_write_time && is_recent) return;
  voter.store_write_time = write_time;
  voter.store_reported_at = clock_.now();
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
  checks.unreached = id_set(fitness.unreached_peers());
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
}

base::Duration LeaderPlacement::pause_of(const Voter& voter) const {
  return clock_.now() - voter.attempted_at < kPauseResetAfter ? voter.pause : kPauseMin;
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

}  // namespace member
