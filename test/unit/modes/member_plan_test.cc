#include "modes/ctl/membership/member_plan.h"

#include <doctest/doctest.h>

#include "base/text/split.h"
#include "member/operations/quorum_check.h"

namespace {

// "a b! c*": members with the ids 1, 2, 3, whose peer URLs are their names. "!": down. "*": a learner. "a@n": at URL n.
// "@n": not started.
browsepb::FitnessResponse survey_of(std::string_view members) {
  browsepb::FitnessResponse cluster;
  cluster.set_learners_max(1);
  for (const std::string& word : base::split(members, ' ')) {
    browsepb::MemberFitness& one = *cluster.add_members();
    const size_t at = word.find('@');
    one.mutable_member()->set_id(static_cast<uint64_t>(cluster.members_size()));
    one.mutable_member()->set_name(at == 0 ? "" : word.substr(0, 1));
    one.mutable_member()->add_peerurls("http://" + word.substr(at == std::string::npos ? 0 : at + 1, 1));
    one.mutable_member()->set_islearner(word.find('*') != std::string::npos);
    if (at == 0 || word.find('!') != std::string::npos) one.set_problem("is down");
  }
  return cluster;
}

ctl::MemberGoal goal_of(uint64_t old_id, const std::string& name, const std::string& host) {
  if (name.empty()) return {old_id, "", {}};
  return {old_id, name, {"http://" + host}};
}

TEST_CASE("member plan: the next step in every state") {
  using ctl::MemberStep;
  struct Row {
    const char* members;
    uint64_t old_id;
    const char* host;  // of the new member "n"; "": none is added
    std::optional<MemberStep> step;
  };
  const Row rows[] = {
      {"a b c", 1, "n", MemberStep::kAddLearner},
      {"a b c @n*", 1, "n", MemberStep::kWaitForNew},
      {"a! b c @n*", 1, "n", MemberStep::kWaitForNew},
      {"a b c n*", 1, "n", MemberStep::kPromote},
      {"a! b c n*", 1, "n", MemberStep::kRemoveOld},
      {"a b c n", 1, "n", MemberStep::kRemoveOld},
      {"a b c n!", 1, "n", MemberStep::kWaitForNew},
      {"b c n", 9, "n", MemberStep::kDone},
      {"a! b c", 1, "n", MemberStep::kRemoveOld},
      {"a b c", 1, "a", MemberStep::kRemoveOld},
      {"b c", 9, "n", MemberStep::kAddLearner},
      {"a", 1, "n", MemberStep::kAddLearner},
      {"a n*", 1, "n", MemberStep::kPromote},
      {"a b c d*", 4, "n", MemberStep::kRemoveOld},
      {"a! b! c d e", 1, "n", MemberStep::kRemoveOld},
      {"a b c", 1, "", MemberStep::kRemoveOld},
      {"a b", 9, "", MemberStep::kDone},
      // Refusals.
      {"a", 1, "a", {}},
      {"a", 1, "", {}},
      {"a b! c", 1, "n", {}},
      {"a b! c", 1, "a", {}},
      {"a b! c d*", 1, "", {}},
      {"a! b c d*", 1, "n", {}},
      {"a! b! c n*", 9, "n", {}},
  };
  for (const Row& row : rows) {
    INFO(std::string(row.members), " without ", row.old_id, " with ", std::string(row.host));
    const auto step = ctl::next_step(survey_of(row.members), goal_of(row.old_id, *row.host == 0 ? "" : "n", row.host));
    CHECK((row.step ? step.ok() && *step == *row.step : step.status().code() == base::Code::kAborted));
  }
}

TEST_CASE("member plan: which member is replaced") {
  struct Row {
    const char *members, *old, *name, *host;
    std::optional<uint64_t> id;
  };
  const Row rows[] = {
      {"x y z", "2", "n", "n", 2},
      {"x y z", "y", "n", "n", 2},
      {"x y z", "http://y", "n", "n", 2},
      {"x y z", "2", "y", "y", 2},
      {"x y! z", "y", "y", "y", 2},
      {"x y z", "y", "y", "y", 0},          // done
      {"x y!* z", "y", "y", "y", 0},        // the learner is the new member
      {"x y z y@n!", "y", "y", "n", 2},     // both have the name
      {"x z", "y", "n", "n", 0},            // interrupted after the removal
      {"x", "77", "n", "n", 0},             // the same by id
      {"x z n", "y", "n", "n", 0},          // done
      {"x y z", "w", "n", "n", {}},         // misspelled
      {"x z", "123456789a", "n", "n", {}},  // has never been a member
      {"x y y@z", "y", "n", "n", {}},       // ambiguous
  };
  for (const Row& row : rows) {
    INFO(std::string(row.members), ": ", std::string(row.old));
    browsepb::FitnessResponse cluster = survey_of(row.members);
    cluster.set_removed_known(true);
    cluster.add_removed(0x77);
    const auto id = ctl::find_replaced(cluster, row.old, goal_of(0, row.name, row.host));
    CHECK((row.id ? id.ok() && *id == *row.id : !id.ok()));
  }
}

TEST_CASE("member plan: nothing is resumed in a cluster that has never removed a member") {
  const auto replaced = [](std::string_view members, const char* old, const char* name) {
    browsepb::FitnessResponse cluster = survey_of(members);
    cluster.set_removed_known(true);
    const auto id = ctl::find_replaced(cluster, old, goal_of(0, name, name));
    return id.ok() ? std::to_string(*id) : "refused";
  };
  CHECK(replaced("x z", "w", "n") == "refused");
  CHECK(replaced("x y z n", "w", "n") == "refused");
  CHECK(replaced("x y z", "y", "y") == "2");
}

TEST_CASE("member plan: the new member takes no name or URL of an unrelated member") {
  CHECK(ctl::check_goal(survey_of("a b c"), goal_of(1, "a", "a")).ok());
  CHECK(ctl::check_goal(survey_of("a b @n*"), goal_of(1, "n", "n")).ok());
  CHECK_FALSE(ctl::check_goal(survey_of("a b c"), goal_of(1, "b", "n")).ok());
  CHECK_FALSE(ctl::check_goal(survey_of("a b c"), goal_of(1, "n", "b")).ok());
}

TEST_CASE("quorum check: stopping a member") {
  const auto may_stop_first = [](std::string_view members) { return member::judge_stop(survey_of(members), 1).safe(); };
  for (const char* members : {"a b c", "a! b c", "a* b", "a b c d", "a b! c d e", "a b c d!*"}) CHECK(may_stop_first(members));
  for (const char* members : {"a", "a b", "a b c!", "a b c*", "a b c @d", "a b! c! d e"}) CHECK_FALSE(may_stop_first(members));

  browsepb::FitnessResponse only_through_first = survey_of("a b c");
  only_through_first.mutable_members(1)->add_unreached_peers(3);
  CHECK_FALSE(member::judge_stop(only_through_first, 1).safe());
  CHECK(member::judge_stop(only_through_first, 2).safe());
}

}  // namespace
