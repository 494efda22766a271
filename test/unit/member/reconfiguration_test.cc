#include "member/replication/reconfiguration.h"

#include <doctest/doctest.h>

#include "storage/memory_engine.h"

namespace {

using base::NodeId;
using cluster::Member;
using cluster::Membership;
using raft::ConfChange;
using raft::ConfChangeType;

constexpr NodeId kStartedLearner(10), kUnstartedLearner(11), kNonMember(12);

ConfChange change_of(ConfChangeType type, NodeId id) {
  const Member member{id, "", {"http://m:" + std::to_string(id.value())}, {}, type == ConfChangeType::kAddLearnerNode};
  return {0, type, id, cluster::member_json(member)};
}

// Two learners, and the voters 1 to `voters`, of which the first `started` have a name.
struct ReconfigurationFixture {
  ReconfigurationFixture(uint64_t voters, uint64_t started) {
    for (uint64_t id = 1; id <= voters; ++id) membership.apply(change_of(ConfChangeType::kAddNode, NodeId(id)));
    for (uint64_t id = 1; id <= started; ++id) membership.set_attributes(NodeId(id), "voter", {});
    for (const NodeId id : {kStartedLearner, kUnstartedLearner})
      membership.apply(change_of(ConfChangeType::kAddLearnerNode, id));
    membership.set_attributes(kStartedLearner, "learner", {});
  }
  bool most_voters_have_started() const {
    int lead = 0;
    for (const auto& [id, member] : membership.members()) {
      if (!member.is_learner) lead += member.name.empty() ? -1 : 1;
    }
    return lead > 0;
  }

  storage::MemoryEngine engine;
  storage::Backend backend{engine};
  Membership membership{backend, NodeId(1), 77, 3};
};

}  // namespace

TEST_CASE("reconfiguration: a change of the voters is allowed if most voters have started after it") {
  for (uint64_t voters = 1; voters <= 5; ++voters) {
    const std::map<std::string, ConfChange> changes{
        {"add", change_of(ConfChangeType::kAddNode, kNonMember)},
        {"promote", {0, ConfChangeType::kAddNode, kStartedLearner, cluster::promotion_json(kStartedLearner)}},
        {"remove the first", change_of(ConfChangeType::kRemoveNode, NodeId(1))},
        {"remove the last", change_of(ConfChangeType::kRemoveNode, NodeId(voters))},
        {"remove an unknown id", change_of(ConfChangeType::kRemoveNode, kNonMember)},
    };
    for (uint64_t started = 0; started <= voters; ++started) {
      for (const auto& row : changes) {
        INFO(row.first, ": ", started, " of ", voters);
        ReconfigurationFixture f(voters, started);
        const bool allowed = member::may_make(f.membership, row.second);
        if (row.first != "remove an unknown id") f.membership.apply(row.second);
        const bool grows_from_one = row.first == "add" && voters == 1 && started == 1;
        CHECK(allowed == (grows_from_one || f.most_voters_have_started()));
      }
    }
  }
}

TEST_CASE("reconfiguration: changes that keep the voters need no started member") {
  const ReconfigurationFixture f(3, 0);
  CHECK(member::may_make(f.membership, change_of(ConfChangeType::kAddLearnerNode, kNonMember)));
  CHECK(member::may_make(f.membership, change_of(ConfChangeType::kRemoveNode, kStartedLearner)));
  CHECK(member::may_make(f.membership, change_of(ConfChangeType::kUpdateNode, NodeId(2))));
}
