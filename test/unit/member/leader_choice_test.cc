#include "member/operations/leader_choice.h"

#include <doctest/doctest.h>

#include <functional>
#include <string>

namespace leader_choice_test {
namespace {

using base::NodeId;
using member::Handicap;
using member::LeadershipFacts;

constexpr NodeId kLeader(1), kFirst(2), kSecond(3);

// Both followers respond, have synced, reach every member and are willing.
LeadershipFacts three_voters(Handicap handicap) {
  LeadershipFacts facts{.self = kLeader, .leader = kLeader, .handicap = handicap};
  facts.voters[kLeader] = {};
  for (const NodeId id : {kFirst, kSecond}) {
    facts.voters[id] = {.responds = true, .has_synced = true, .offer = member::Offer{.is_willing = true}};
    facts.voters[id].offer->unreached.emplace();
  }
  return facts;
}

void silence_second(LeadershipFacts& facts) { facts.voters[kSecond] = {.is_silent = true}; }
void lose_second(LeadershipFacts& facts) {
  silence_second(facts);
  facts.voters[kFirst].offer->unreached->insert(kSecond);
}
void block_first(LeadershipFacts& facts) {
  facts.voters[kFirst].does_not_dial = true;
  facts.voters[kFirst].offer->unreached->insert(kLeader);
}
void rest_first(LeadershipFacts& facts) { facts.voters[kFirst].offer->has_handed_over = true; }
void prefer_second(LeadershipFacts& facts) {
  facts.voters[kSecond].priority = 2;
  facts.voters[kSecond].is_proven = true;
}

TEST_CASE("leader choice: the successor for each set of facts") {
  struct Row {
    const char* rule;
    Handicap handicap;
    std::function<void(LeadershipFacts&)> change;
    NodeId successor;
  };
  constexpr Handicap kNone = Handicap::kNone, kStuck = Handicap::kStalledLog;
  const Row rows[] = {
      {"a sound leader stays", kNone, [](auto&) {}, {}},
      {"a stuck one hands over", Handicap::kBlockedStore, [](auto&) {}, kFirst},
      {"to the higher priority", kStuck, prefer_second, kSecond},
      {"to the better links", kStuck, [](auto& f) { f.voters[kFirst].offer->unreached->insert(kLeader); }, kSecond},
      {"not to a voter that declines", kStuck, [](auto& f) { f.voters[kFirst].offer->is_willing = false; }, kSecond},
      {"not to one that has just handed over", kStuck, rest_first, kSecond},
      {"unless it has more links", kStuck, [](auto& f) { rest_first(f), silence_second(f); }, kFirst},
      {"not without an offer", kStuck, [](auto& f) { f.voters[kFirst].offer.reset(); }, kSecond},
      {"not right after a failed attempt", kStuck, [](auto& f) { f.voters[kFirst].is_paused = true; }, kSecond},
      {"a quorum must have synced", kStuck, [](auto& f) { f.voters[kSecond].has_synced = false; }, {}},
      {"the successor may vouch for a voter", kStuck, silence_second, kFirst},
      {"Go etcd cannot", kStuck, [](auto& f) { silence_second(f), f.voters[kFirst].offer->unreached.reset(); }, {}},
      {"a link may be dialed from either end", kStuck,
       [](auto& f) { f.voters[kFirst].offer->unreached->insert(kSecond), f.voters[kSecond].is_paused = true; }, kFirst},
      {"a stuck leader is no part of the quorum", kStuck, lose_second, {}},
      {"one with an unreadable store still votes", Handicap::kUnreadableStore, lose_second, kFirst},
      {"a priority does not override that", kStuck, [](auto& f) { prefer_second(f), f.voters[kFirst].has_synced = false; }, {}},
      {"a voter that is down moves nothing", kNone, lose_second, {}},
      {"nor does one that answers the leader too", kNone, silence_second, {}},
      {"a cut link does", kNone, [](auto& f) { silence_second(f), f.voters[kFirst].offer->gained = {kSecond}; }, kFirst},
      {"unless the successor lacks another",
       kNone,
       [](auto& f) {
         silence_second(f);
         f.voters[kFirst].offer->gained = {kSecond};
         f.voters[kFirst].offer->unreached->insert(kLeader);
       },
       {}},
      {"or the link works again", kNone, [](auto& f) { f.voters[kFirst].offer->gained = {kSecond}; }, {}},
      {"a voter cannot dial the leader", kNone, block_first, kSecond},
      {"nor the other voter", kNone, [](auto& f) { block_first(f), f.voters[kFirst].offer->unreached->insert(kSecond); },
       kFirst},
      {"every voter must have tried", kNone, [](auto& f) { block_first(f), f.voters[kSecond].offer.reset(); }, {}},
      {"one failed request moves nothing", kNone, [](auto& f) { block_first(f), f.voters[kFirst].does_not_dial = false; }, {}},
      {"nor does a missing stream", kNone, [](auto& f) { f.voters[kFirst].does_not_dial = true; }, {}},
      {"a higher priority leads", kNone, prefer_second, kSecond},
      {"an equal one does not", kNone, [](auto& f) { prefer_second(f), f.priority = 2; }, {}},
      {"a follower leaves that to the leader", kNone, [](auto& f) { prefer_second(f), f.self = kSecond; }, {}},
      {"unless that is Go etcd", kNone,
       [](auto& f) { prefer_second(f), f.self = kSecond, f.voters[kLeader].ignores_priorities = true; }, kSecond},
  };
  for (const Row& row : rows) {
    CAPTURE(std::string(row.rule));
    LeadershipFacts facts = three_voters(row.handicap);
    row.change(facts);
    const std::optional<member::LeaderChoice> choice = member::choose_leader(facts);
    CHECK((choice ? choice->successor : base::kNoNode).value() == row.successor.value());
  }
}

}  // namespace
}  // namespace leader_choice_test
