#include "member/activity/cluster_events.h"

#include <doctest/doctest.h>

namespace member {
namespace {

std::string changes_between(const ClusterView& before, const ClusterView& after) {
  std::string texts;
  for (const ActivityLog::Event& event : events_between(before, after)) texts += (texts.empty() ? "" : "; ") + event.text;
  return texts;
}

TEST_CASE("cluster events: each change of the view is named") {
  const base::NodeId a(10), b(11), c(12);
  const ClusterView usual{{{a, {"a"}}, {b, {"b"}}}, a, 2, {}};
  ClusterView other = usual;
  std::string there, back;
  SUBCASE("nothing") {}
  SUBCASE("the same leader in a new term") {
    other.term = 3;
    there = "a is the leader in term 3";
    back = "a is the leader in term 2";
  }
  SUBCASE("a lost leader") {
    other.leader = base::kNoNode;
    there = "No leader";
    back = "a is the leader again";
  }
  SUBCASE("a member without a name") {
    other.members[c].is_learner = true;
    there = "Member c was added as a learner";
    back = "Member c was removed";
  }
  SUBCASE("a promotion") {
    other.members[b].is_learner = true;
    back = "Member b was promoted to a voter";
  }
  SUBCASE("a connection") {
    other.members[b].is_lost = true;
    there = "b is unreachable";
    back = "b is reachable again";
  }
  SUBCASE("alarms") {
    other.alarms = {{base::kNoNode, AlarmType::kCorrupt}, {b, AlarmType::kNoSpace}};
    there = "Alarm CORRUPT was raised; Alarm NOSPACE was raised for b";
    back = "Alarm CORRUPT was cleared; Alarm NOSPACE was cleared for b";
  }
  CHECK(changes_between(usual, other) == there);
  CHECK(changes_between(other, usual) == back);
}

TEST_CASE("cluster events: what several members saw is listed once, newest first") {
  historypb::ClusterHistory cluster;
  const auto add = [&cluster](int64_t age_ms, const char* text, const char* identity) {
    historypb::Event& event = *cluster.mutable_members()->rbegin()->add_events();
    event.set_age_ms(age_ms);
    event.set_text(text);
    event.set_identity(identity);
  };
  cluster.add_members()->set_name("a");
  add(90'000, "added 1f", "1f added");
  add(30'000, "alarm", "");
  add(29'000, "alarm", "");  // One member cannot see an event twice.
  cluster.add_members()->set_name("b");
  add(40'000, "added c", "1f added");  // late, but the same
  add(30'100, "alarm", "");
  add(1000, "alarm", "");
  merge_events(cluster);
  std::string listed;
  for (const historypb::Event& event : cluster.events()) {
    listed += std::to_string(event.age_ms()) + " " + event.text() + " ";
    for (const std::string& name : event.seen_by()) listed += name;
    listed += "; ";
  }
  CHECK(listed == "1000 alarm b; 29000 alarm a; 30100 alarm ba; 90000 added 1f ab; ");
  CHECK(cluster.members(0).events().empty());
}

}  // namespace
}  // namespace member
