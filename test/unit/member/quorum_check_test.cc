#include "member/operations/quorum_check.h"

#include <doctest/doctest.h>

#include <utility>

namespace quorum_check_test {
namespace {

using browsepb::FitnessResponse;

// One letter for each member, named m1, m2, ...: Fit, Go etcd, Unfit but running, Down, Learner. `missing` has "12" if m1
// reports no link with m2. No member is linked with one that is down, unless `missing` has "+12".
FitnessResponse survey(std::string_view members, std::string_view missing = "") {
  FitnessResponse cluster;
  for (size_t id = 1; id <= members.size(); ++id) {
    const char kind = members[id - 1];
    browsepb::MemberFitness& fitness = *cluster.add_members();
    fitness.mutable_member()->set_id(id);
    fitness.mutable_member()->set_name("m" + std::to_string(id));
    fitness.mutable_member()->set_islearner(kind == 'L');
    fitness.set_self_reported(kind != 'G' && kind != 'D');
    if (kind == 'U' || kind == 'D') fitness.set_problem("is unfit");
    for (size_t peer = 1; peer <= members.size() && fitness.self_reported(); ++peer) {
      const std::string link = std::to_string(id) + std::to_string(peer);
      if (missing.find("+" + link) != std::string_view::npos) continue;
      if (members[peer - 1] == 'D' || missing.find(link) != std::string_view::npos) fitness.add_unreached_peers(peer);
    }
  }
  return cluster;
}

}  // namespace

TEST_CASE("quorum check: the failures that a cluster tolerates") {
  struct Row {
    const char *members, *missing;
    int available, tolerated;
  };
  const Row rows[] = {
      {"F", "", 1, 0},        {"FL", "12 21", 1, 0}, {"FFF", "", 3, 1},     {"FFU", "", 2, 0},
      {"FDD", "", 1, -1},     {"DDD", "", 0, -1},    {"FFF", "23", 3, 0},   {"GFG", "23", 3, 0},
      {"FFF", "12 13", 2, 0}, {"FFD", "12", 1, -1},  {"FFFF", "", 4, 1},    {"FFFFF", "", 5, 2},
      {"FFFFF", "45", 5, 2},  {"FFFFD", "34", 4, 1}, {"FFFDD", "23", 3, 0}, {"FFFFF", "23 24 25 34 35 45", 5, 0},
  };
  for (const Row& row : rows) {
    CAPTURE(std::string(row.members) + " " + row.missing);
    const member::Resilience resilience = member::judge_resilience(survey(row.members, row.missing));
    CHECK(resilience.available == row.available);
    CHECK(resilience.failures_tolerated == row.tolerated);
  }
}

TEST_CASE("quorum check: if a failure is tolerated, each member can stop, for every set of links among five") {
  for (unsigned links = 0; links < 1024; ++links) {
    std::string missing;
    unsigned bit = 1;
    for (const char* link : {"12 ", "13 ", "14 ", "15 ", "23 ", "24 ", "25 ", "34 ", "35 ", "45 "}) {
      if ((links & std::exchange(bit, bit * 2)) != 0) missing += link;
    }
    const FitnessResponse cluster = survey("FFFFF", missing);
    if (member::judge_resilience(cluster).failures_tolerated < 1) continue;
    CAPTURE(missing);
    for (uint64_t id = 1; id <= 5; ++id) CHECK(member::judge_stop(cluster, id).safe());
  }
}

TEST_CASE("quorum check: a member has joined once every running voter is linked with it and has dialed it") {
  struct Row {
    const char *members, *missing;
    std::set<uint64_t> dialers;
    const char* waits_for;
  };
  const Row rows[] = {
      {"F", "", {}, ""},           {"FFF", "", {2, 3}, ""},       {"FFF", "23 32", {2, 3}, ""},
      {"FFD", "", {2}, ""},        {"FFFL", "14 41", {2, 3}, ""}, {"FFU", "", {2, 3}, ""},
      {"FFF", "31", {2, 3}, "m3"}, {"FFU", "13", {2, 3}, "m3"},   {"FGG", "", {2}, "m3"},
      {"FFF", "", {}, "m2, m3"},   {"FFD", "+23", {2}, "m3"},  // only m2 reaches it
  };
  for (const Row& row : rows) {
    CAPTURE(std::string(row.members) + " " + row.missing);
    const base::Status joined = member::judge_joining(survey(row.members, row.missing), 1, row.dialers);
    CHECK(joined.text() == (*row.waits_for == 0 ? "" : std::string("no link in both directions with ") + row.waits_for));
  }
  CHECK_FALSE(member::judge_joining(survey("UFF"), 1, {2, 3}).ok());
  CHECK_FALSE(member::judge_joining(survey("FFF"), 4, {1, 2, 3}).ok());
}

TEST_CASE("quorum check: a defect makes a member unsound, and lag only unfit") {
  browsepb::Condition condition;
  CHECK(member::judge_fitness(condition, true).problem().empty());
  CHECK(member::judge_fitness(condition, false).problem() == "has not caught up with a leader");
  CHECK_FALSE(member::judge_fitness(condition, false).unsound());
  condition.set_disk_stalled(true);
  CHECK(member::judge_fitness(condition, false).problem() == "has a stalled disk");
  CHECK(member::judge_fitness(condition, false).unsound());
}

}  // namespace quorum_check_test
