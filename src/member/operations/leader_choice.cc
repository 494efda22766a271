#include "member/operations/leader_choice.h"

#include <algorithm>
#include <tuple>

namespace member {
namespace {

using base::NodeId;
using Reason = LeaderChoice::Reason;

bool tells_links(const VoterFacts& voter) { return voter.offer && voter.offer->unreached; }
bool misses(const VoterFacts& voter, NodeId id) { return tells_links(voter) && voter.offer->unreached->contains(id); }
// As said by two offers in a row.
bool keeps_missing(const VoterFacts& voter, NodeId id, bool misses_it = true) {
  return tells_links(voter) && voter.offer->unreached_before && misses(voter, id) == misses_it &&
         voter.offer->unreached_before->contains(id) == misses_it;
}
bool keeps_reaching(const VoterFacts& voter, NodeId id) { return keeps_missing(voter, id, false); }
bool is_willing(const VoterFacts& voter) { return voter.offer && voter.offer->is_willing; }

// The number of voters for which `holds(id, facts)` is true.
size_t count_voters(const LeadershipFacts& facts, const auto& holds) {
  return static_cast<size_t>(
      std::ranges::count_if(facts.voters, [&](const auto& one) { return holds(one.first, one.second); }));
}

// Whether the voter could follow the candidate, and dial it to forward lease renewals.
bool would_serve(const LeadershipFacts& facts, NodeId candidate, NodeId id) {
  const VoterFacts &successor = facts.voters.at(candidate), &voter = facts.voters.at(id);
  if (id == candidate || id == facts.leader) return true;
  if (tells_links(voter)) return !misses(voter, candidate);
  return tells_links(successor) ? !misses(successor, id) : voter.responds;
}

// The one ranking of successors. Ties go to the lowest id.
NodeId best_of(const LeadershipFacts& facts, const auto& qualifies) {
  const auto rank = [&facts](NodeId candidate) {
    const VoterFacts& voter = facts.voters.at(candidate);
    const bool declines = voter.is_excluded || (tells_links(voter) && !is_willing(voter));
    const size_t served = count_voters(facts, [&](NodeId id, const VoterFacts&) { return would_serve(facts, candidate, id); });
    const size_t missed = tells_links(voter) ? voter.offer->unreached->size() : facts.voters.size() - served;
    return std::tuple(voter.responds, !declines, !voter.is_paused, voter.has_caught_up, served, SIZE_MAX - missed,
                      !voter.has_slow_store, !(voter.offer && voter.offer->has_handed_over),
                      voter.lacks_links ? 0 : voter.priority, is_willing(voter), voter.match);
  };
  NodeId best = base::kNoNode;
  for (const auto& [id, voter] : facts.voters) {
    if (id != facts.leader && qualifies(id, voter) && (best == base::kNoNode || rank(id) > rank(best))) best = id;
  }
  return best;
}

// A transfer that finds no quorum leaves the cluster without a leader, while even a stuck one serves reads and renewals.
// `guesses`: count the voters that the leader does not hear, and of which the candidate says nothing, if they may be running.
bool can_be_elected(const LeadershipFacts& facts, NodeId candidate, bool guesses) {
  const VoterFacts& successor = facts.voters.at(candidate);
  const auto will_vote = [&](NodeId id, const VoterFacts& voter) {
    if (id == facts.leader) return !is_stuck(facts.handicap);
    const bool dials_successor = tells_links(voter) && !voter.offer->disconnected.contains(candidate);
    if (successor.offer && successor.offer->disconnected.contains(id) && !dials_successor) return false;
    if (voter.responds) return voter.has_synced || !is_stuck(facts.handicap);
    return tells_links(successor) ? !misses(successor, id) : guesses && voter.may_be_running;
  };
  return successor.responds && successor.has_synced && count_voters(facts, will_vote) > facts.voters.size() / 2;
}

bool relieves_handicap(const LeadershipFacts& facts, NodeId candidate, bool guesses) {
  const VoterFacts& voter = facts.voters.at(candidate);
  if (!can_be_elected(facts, candidate, guesses)) return false;
  // A store as slow as the leader's has not synced in the sense that matters.
  if (facts.handicap == Handicap::kBlockedStore && voter.has_slow_store) return false;
  if (is_stuck(facts.handicap)) return !guesses || (facts.may_fall_silent && !voter.is_paused);
  return !guesses && is_willing(voter) && !voter.offer->has_handed_over && !voter.is_paused;
}

// The candidate serves a voter that the leader has lost, and all those that the leader serves.
bool restores_link(const LeadershipFacts& facts, NodeId candidate) {
  const VoterFacts& successor = facts.voters.at(candidate);
  if (!tells_links(successor) || !is_willing(successor) || successor.has_slow_store || successor.is_paused) return false;
  bool fixes_cut = false, fixes_dials = false, all_dial_it = true;
  for (const auto& [id, voter] : facts.voters) {
    if (voter.offer && voter.offer->knows_link_move) return false;
    fixes_cut = fixes_cut || (voter.is_cut && keeps_reaching(successor, id));
    fixes_dials = fixes_dials || (voter.does_not_dial && keeps_missing(voter, facts.leader));
    if (id == candidate || !voter.responds) continue;
    if (tells_links(voter) ? !keeps_reaching(voter, candidate) : !is_willing(voter)) all_dial_it = false;
    const bool is_lost = tells_links(voter) ? keeps_missing(voter, candidate) : keeps_missing(successor, id);
    if (is_lost && !misses(voter, facts.leader)) return false;
  }
  return fixes_cut || (fixes_dials && all_dial_it);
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
  if (facts.handicap != Handicap::kNone) {
    for (const bool guesses : {false, true}) {
      const NodeId best = best_of(facts, [&](NodeId id, const VoterFacts&) { return relieves_handicap(facts, id, guesses); });
      if (best != base::kNoNode) return LeaderChoice{best, guesses ? Reason::kHandicapWithUnknownLinks : Reason::kHandicap};
    }
    return std::nullopt;
  }
  const NodeId best =
      best_of(facts, [&](NodeId id, const VoterFacts&) { return facts.may_move_for_links && restores_link(facts, id); });
  return best != base::kNoNode ? LeaderChoice{best, Reason::kLink} : choose_by_priority(facts, facts.priority);
}

NodeId choose_successor(const LeadershipFacts& facts) {
  return best_of(facts, [](NodeId, const VoterFacts& voter) { return !voter.is_excluded; });
}

}  // namespace member
