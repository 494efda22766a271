#include "recovery/join_step.h"

#include <doctest/doctest.h>

namespace join_step_test {
namespace {

using base::NodeId;
using Kind = recovery::AdmissionStep::Kind;

cluster::Member named(uint64_t id, const std::string& name, const std::string& host, bool is_learner = false) {
  return {NodeId(id), name, {"http://" + host + ":2380"}, {}, is_learner};
}

TEST_CASE("join step: an address is listed only if one member has all of the joiner's URLs") {
  const std::map<NodeId, cluster::Member> members{{NodeId(1), named(1, "a", "a")}, {NodeId(2), named(2, "b", "b")}};
  cluster::Member joiner = named(9, "b", "b");
  CHECK(recovery::is_listed_address(members, joiner));
  joiner.peer_urls.emplace_back("http://d:2380");
  CHECK_FALSE(recovery::is_listed_address(members, joiner));
  CHECK_FALSE(recovery::is_listed_address(members, named(9, "b", "d")));
  CHECK_FALSE(recovery::is_listed_address(members, named(9, "d", "d")));
}

TEST_CASE("join step: a member is replaced only by its namesake, if it is unresponsive and there is room for a learner") {
  const std::map<NodeId, cluster::Member> members{
      {NodeId(1), named(1, "a", "a")}, {NodeId(2), named(2, "b", "b")}, {NodeId(3), named(3, "c", "c", true)}};
  const std::set<NodeId> removed{NodeId(8)};
  struct Row {
    const char* rule;
    cluster::Member joiner;
    size_t learners_max;
    uint64_t unresponsive;  // and the predecessor of kRemove
    Kind kind;
    const char* refusal = "";
  };
  for (const Row& row :
       {Row{"already listed", named(3, "c", "c"), 1, 0, Kind::kDone}, Row{"new", named(9, "d", "d"), 2, 0, Kind::kAddLearner},
        Row{"a removed id", named(8, "d", "d"), 2, 0, Kind::kRefuse, "has been removed"},
        Row{"no room", named(9, "d", "d"), 1, 0, Kind::kRefuse, "--max-learners"},
        Row{"a wiped voter", named(9, "b", "b"), 2, 2, Kind::kRemove},
        Row{"a wiped voter at a new address", named(9, "b", "d"), 2, 2, Kind::kRemove},
        Row{"no removal without room", named(9, "b", "b"), 1, 2, Kind::kRefuse, "--max-learners"},
        Row{"a wiped learner frees its own place", named(9, "c", "c"), 1, 3, Kind::kRemove},
        Row{"the namesake is alive", named(9, "b", "d"), 2, 1, Kind::kRefuse, "member 2 (b) has the same name"},
        Row{"another member's address", named(9, "a", "b"), 2, 2, Kind::kRefuse, "belongs to member 2 (b)"}}) {
    CAPTURE(row.rule);
    const recovery::AdmissionStep step =
        recovery::next_admission_step({members, removed, row.learners_max, NodeId(row.unresponsive)}, row.joiner);
    CHECK(step.kind == row.kind);
    CHECK(step.predecessor == (row.kind == Kind::kRemove ? NodeId(row.unresponsive) : base::kNoNode));
    CHECK(step.refusal.find(row.refusal) != std::string::npos);
  }
}

}  // namespace
}  // namespace join_step_test
