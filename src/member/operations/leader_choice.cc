#include "member/operations/leader_choice.h"

#include <algorithm>
#include <tuple>

namespace member {
namespace {

using base::NodeId;
using Reason = LeaderChoice::Reason;

bool is_available(const VoterFacts& voter) {
  return voter.responds && !voter.is_paused && voter.offer && voter.offer->is_willing;
}

bool misses(const Offer& offer, NodeId id) { return offer.unreached && offer.unreached->contains(id); }

// A transfer that finds no quorum leaves the cluster without a leader.
bool can_be_elected(const LeadershipFacts& facts, NodeId candidate, Reason reason) {
  const Offer& offer = *facts.voters.at(candidate).offer;
  const bool is_stuck = facts.handicap == Handicap::kStalledLog || facts.handicap == Handicap::kBlockedStore;
  const auto will_vote = [&](const auto& pair) {
    const auto& [id, voter] = pair;
    if (id == candidate) return true;
    const bool dials_candidate = voter.offer && voter.offer->unreached && !misses(*voter.offer, candidate);
    if (misses(offer, id) && !dials_candidate) return false;
    if (id == facts.leader) return !is_stuck;
    if (reason == Reason::kHandicapWithUnknownLinks && is_stuck && offer.possibly_reached.contains(id)) return true;
    // Only the candidate can vouch for a voter that the leader does not hear.
    if (!voter.responds) return offer.unreached.has_value();
    return voter.has_synced || !is_stuck;
  };
  return static_cast<size_t>(std::ranges::count_if(facts.voters, will_vote)) > facts.voters.size() / 2;
}

bool reaches_more_than_leader(const LeadershipFacts& facts, const Offer& offer) {
  bool gains = false;
  for (const auto& [id, voter] : facts.voters) {
    if (!voter.is_silent && misses(offer, id)) return false;
    gains = gains || (voter.is_silent && offer.gained.contains(id));
  }
  return gains;
}

bool accepts_more_dials_than_leader(const LeadershipFacts& facts, NodeId candidate) {
  bool gains = false;
  for (const auto& [id, voter] : facts.voters) {
    if (id == facts.leader || voter.is_silent) continue;
    if (!voter.offer || misses(*voter.offer, candidate)) return false;
    gains = gains || (voter.does_not_dial && misses(*voter.offer, facts.leader));
  }
  return gains;
}

bool reaches_unheard_voter(const LeadershipFacts& facts, const Offer& offer) {
  return offer.unreached && std::ranges::any_of(facts.voters, [&](const auto& pair) {
           return pair.first != facts.leader && !pair.second.responds && !misses(offer, pair.first);
         });
}

bool is_better_than_leader(const LeadershipFacts& facts, NodeId candidate, Reason reason) {
  const VoterFacts& voter = facts.voters.at(candidate);
  if (reason == Reason::kCutLink) return reaches_more_than_leader(facts, *voter.offer);
  if (reason == Reason::kBlockedDials) return accepts_more_dials_than_leader(facts, candidate);
  if (voter.offer->has_handed_over && !reaches_unheard_voter(facts, *voter.offer)) return false;
  return voter.has_synced && can_be_elected(facts, candidate, reason);
}

// The fewest missing links come first, then the highest priority, then the longest log.
std::optional<LeaderChoice> choose_successor(const LeadershipFacts& facts, Reason reason) {
  const auto rank = [](const VoterFacts& voter) {
    const size_t missing = voter.offer->unreached ? voter.offer->unreached->size() : 0;
    return std::tuple(SIZE_MAX - missing, voter.priority, voter.match);
  };
  std::optional<LeaderChoice> best;
  for (const auto& [id, voter] : facts.voters) {
    if (id == facts.leader || !is_available(voter) || !is_better_than_leader(facts, id, reason)) continue;
    if (!best || rank(voter) > rank(facts.voters.at(best->successor))) best = {id, reason};
  }
  return best;
}

// Ties go to the lowest id, so that the followers of a Go leader agree on which of them asks.
std::optional<LeaderChoice> choose_by_priority(const LeadershipFacts& facts, uint32_t priority) {
  std::optional<LeaderChoice> best;
  for (const auto& [id, voter] : facts.voters) {
    if (id == facts.leader || !voter.is_proven || voter.is_paused || voter.lacks_links || voter.priority <= priority) continue;
    best = {id, Reason::kPriority};
    priority = voter.priority;
  }
  if (best && facts.voters.at(best->successor).is_being_checked) return std::nullopt;
  return best;
}

}  // namespace

std::optional<LeaderChoice> choose_leader(const LeadershipFacts& facts) {
  if (facts.leader != facts.self) {
    const auto leader = facts.voters.find(facts.leader);
    if (leader == facts.voters.end() || !leader->second.ignores_priorities) return std::nullopt;
    const std::optional<LeaderChoice> best = choose_by_priority(facts, cluster::kDefaultLeaderPriority);
    return best && best->successor == facts.self ? best : std::nullopt;
  }
  const auto first_successor = [&facts](Reason one, Reason other) {
    const std::optional<LeaderChoice> choice = choose_successor(facts, one);
    return choice ? choice : choose_successor(facts, other);
  };
  if (facts.handicap != Handicap::kNone) return first_successor(Reason::kHandicap, Reason::kHandicapWithUnknownLinks);
  const std::optional<LeaderChoice> better_linked = first_successor(Reason::kCutLink, Reason::kBlockedDials);
  return better_linked ? better_linked : choose_by_priority(facts, facts.priority);
}

}  // namespace member
