#include "member/operations/leader_choice.h"

#include <doctest/doctest.h>

#include <functional>
#include <set>
#include <string>

namespace leader_choice_test {
namespace {

using base::NodeId;
using member::Handicap;
using member::LeadershipFacts;

constexpr NodeId kLeader(1), kFirst(2), kSecond(3);

// Both followers respond, have synced, reach every member and are willing, and have said so twice.
LeadershipFacts three_voters(Handicap handicap) {
  LeadershipFacts facts{.self = kLeader, .leader = kLeader, .handicap = handicap};
  facts.voters[kLeader] = {};
  for (const NodeId id : {kFirst, kSecond}) {
    const member::Offer offer{.is_willing = true, .unreached = std::set<NodeId>(), .unreached_before = std::set<NodeId>()};
    facts.voters[id] = {.responds = true, .has_synced = true, .has_caught_up = true, .offer = offer};
  }
  return facts;
}

void cut_second(LeadershipFacts& facts) { facts.voters[kSecond] = {.is_cut = true}; }
void lose_second(LeadershipFacts& facts) {
  cut_second(facts);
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
std::function<void(LeadershipFacts&)> for_both(void (*change)(member::VoterFacts&)) {
  return [change](LeadershipFacts& facts) { change(facts.voters[kFirst]), change(facts.voters[kSecond]); };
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
      {"to the one that all can dial", kStuck, [](auto& f) { f.voters[kSecond].offer->unreached->insert(kFirst); }, kSecond},
      {"to a willing voter", kStuck, [](auto& f) { f.voters[kFirst].offer->is_willing = false; }, kSecond},
      {"to one that has not just handed over", kStuck, rest_first, kSecond},
      {"to one that has made an offer", kStuck, [](auto& f) { f.voters[kFirst].offer.reset(); }, kSecond},
      {"to one without a failed attempt", kStuck, [](auto& f) { f.voters[kFirst].is_paused = true; }, kSecond},
      {"also if all decline", kStuck, for_both([](auto& v) { v.offer->is_willing = false; }), kFirst},
      {"or have just handed over", kStuck, for_both([](auto& v) { v.offer->has_handed_over = true; }), kFirst},
      {"or have made no offer", kStuck, for_both([](auto& v) { v.offer.reset(); }), kFirst},
      {"or have failed", kStuck, for_both([](auto& v) { v.is_paused = true; }), kFirst},
      {"or fail each other's requests", kStuck, for_both([](auto& v) { v.offer->unreached = {kFirst, kSecond}; }), kFirst},
      {"or have slow stores", kStuck, for_both([](auto& v) { v.has_slow_store = true; }), kFirst},
      {"unless the store is what is stuck", Handicap::kBlockedStore, for_both([](auto& v) { v.has_slow_store = true; }), {}},
      {"another handicap needs an offer", Handicap::kFullDisk, for_both([](auto& v) { v.offer.reset(); }), {}},
      {"a quorum must have synced", kStuck, [](auto& f) { f.voters[kSecond].has_synced = false; }, {}},
      {"and be connected",
       kStuck,
       [](auto& f) { f.voters[kFirst].offer->disconnected = {kSecond}, f.voters[kSecond].offer->disconnected = {kFirst}; },
       {}},
      {"by a dial from either end", kStuck, [](auto& f) { f.voters[kFirst].offer->disconnected = {kSecond}; }, kFirst},
      {"the successor may vouch for a voter", kStuck, cut_second, kFirst},
      {"Go etcd cannot", kStuck, [](auto& f) { cut_second(f), f.voters[kFirst].offer->unreached.reset(); }, {}},
      {"a stuck leader is no part of the quorum", kStuck, lose_second, {}},
      {"one with an unreadable store still votes", Handicap::kUnreadableStore, lose_second, kFirst},
      {"a priority does not override that", kStuck, [](auto& f) { prefer_second(f), f.voters[kFirst].has_synced = false; }, {}},
      {"a voter that is down moves nothing", kNone, lose_second, {}},
      {"nor does one that answers the leader's requests", kNone, [](auto& f) { f.voters[kSecond] = {}; }, {}},
      {"a cut link does", kNone, cut_second, kFirst},
      {"after the second offer", kNone, [](auto& f) { cut_second(f), f.voters[kFirst].offer->unreached_before.reset(); }, {}},
      {"once a minute", kNone, [](auto& f) { cut_second(f), f.may_move_for_links = false; }, {}},
      {"in the whole cluster", kNone, [](auto& f) { cut_second(f), f.voters[kFirst].offer->knows_link_move = true; }, {}},
      {"a voter cannot dial the leader", kNone, block_first, kSecond},
      {"nor the other voter", kNone, [](auto& f) { block_first(f), f.voters[kFirst].offer->unreached->insert(kSecond); },
       kFirst},
      {"no link is traded for another",
       kNone,
       [](auto& f) {
         block_first(f);
         f.voters[kFirst].offer->unreached->insert(kSecond);
         f.voters[kSecond].offer->unreached->insert(kFirst);
       },
       {}},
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
    for (auto& [id, voter] : facts.voters) {
      if (voter.offer && voter.offer->unreached_before) voter.offer->unreached_before = voter.offer->unreached;
    }
    const std::optional<member::LeaderChoice> choice = member::choose_leader(facts);
    CHECK((choice ? choice->successor : base::kNoNode).value() == row.successor.value());
  }
}

TEST_CASE("leader choice: a leader that stops takes the best voter that is not excluded") {
  LeadershipFacts facts = three_voters(Handicap::kNone);
  prefer_second(facts);
  CHECK(member::choose_successor(facts).value() == kSecond.value());
  facts.voters[kSecond].has_caught_up = false;
  CHECK(member::choose_successor(facts).value() == kFirst.value());
  facts.voters[kFirst].is_excluded = true;
  CHECK(member::choose_successor(facts).value() == kSecond.value());
  facts.voters[kSecond].is_excluded = true;
  CHECK(member::choose_successor(facts).value() == base::kNoNode.value());
}

}  // namespace
}  // namespace leader_choice_test
