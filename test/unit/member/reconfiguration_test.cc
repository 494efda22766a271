#include "member/replication/reconfiguration.h"

#include <doctest/doctest.h>

#include "storage/memory_engine.h"

namespace {

using base::NodeId;
using cluster::Member;
using cluster::Membership;
using raft::ConfChange;
using raft::ConfChangeType;

struct ReconfigurationFixture {
  storage::MemoryEngine engine;
  storage::Backend backend{engine};
  Membership membership{backend, NodeId(1), 77, 1};
};

ConfChange change_of(ConfChangeType type, const Member& member) { return {0, type, member.id, cluster::member_json(member)}; }
Member voter(uint64_t id, const std::string& url) { return {NodeId(id), "m" + std::to_string(id), {url}, {}, false}; }
Member learner(uint64_t id, const std::string& url) { return {NodeId(id), "", {url}, {}, true}; }

}  // namespace

TEST_CASE("reconfiguration: only started voters count for adding, removing and promoting") {
  struct Row {
    const char* rule;
    int started, not_started, learners_started;
    bool add, remove_started, promote;
  };
  for (const Row& row :
       {Row{"alone: may always grow", 1, 0, 0, true, true, true}, Row{"alone with a learner", 1, 0, 1, true, true, true},
        Row{"two", 2, 0, 0, true, true, true}, Row{"one of two has started", 1, 1, 0, false, false, true},
        Row{"one of three", 1, 2, 0, false, false, false}, Row{"two of three", 2, 1, 0, false, false, true},
        Row{"two of three; learners do not help", 2, 1, 2, false, false, true}}) {
    CAPTURE(row.rule);
    ReconfigurationFixture f;
    uint64_t id = 0;
    const auto add = [&](int count, bool started, bool learns) {
      for (int i = 0; i < count; ++i) {
        Member member = learns ? learner(++id, "http://x:1") : voter(++id, "http://x:1");
        member.name = started ? "m" : "";
        f.membership.apply(change_of(learns ? ConfChangeType::kAddLearnerNode : ConfChangeType::kAddNode, member));
      }
    };
    add(row.started, true, false);
    add(row.not_started, false, false);
    add(row.learners_started, true, true);
    CHECK(member::may_add_voter(f.membership) == row.add);
    CHECK(member::may_promote(f.membership) == row.promote);
    if (row.started + row.not_started > 1) CHECK(member::may_remove_voter(f.membership, NodeId(1)) == row.remove_started);
  }
}
