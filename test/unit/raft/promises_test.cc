// Commit promises: when a leader gives one, when a follower commits by it, and what reads wait for.
#include <doctest/doctest.h>

#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "unit/raft/support.h"

namespace {

using raft::Index;
using raft::Message;
using raft::MessageType;
using raft::NodeId;
using raft::test::message;
using raft::test::Single;

constexpr uint64_t kGoMember = 9;

void enable_promises(raft::Config& config) {
  config.takes_promises = [](NodeId id) { return id != NodeId(kGoMember); };
  config.may_promise = [](const raft::Entry& entry) { return entry.payload() != "revoke"; };
}

// Leads in term 1, with entry 1 committed.
struct Promiser : Single {
  explicit Promiser(const std::vector<uint64_t>& voters = {1, 2, 3}) : Single(voters, enable_promises) {
    const std::vector<uint64_t> others(voters.begin() + 1, voters.end());
    lead(others);
    for (const uint64_t id : others) REQUIRE(acknowledge(id, 1).ok());
    (void)work();
  }
  void receive(MessageType type, uint64_t from, std::string data) {
    Message m = message(type, from, 1, 0);
    m.entries.push_back(raft::make_entry(std::move(data)));
    REQUIRE(node->step(std::move(m)).ok());
  }
  std::vector<Message> sent(MessageType type) {
    std::vector<Message> all = work();
    std::erase_if(all, [type](const Message& m) { return m.type != type; });
    return all;
  }
};

void step_promise(Single& follower, uint64_t term, uint64_t index) {
  Message m = message(MessageType::kCommitPromise, 2, 1, term);
  m.commit = Index(index);
  REQUIRE(follower.node->step(std::move(m)).ok());
}

void step_first_entries(Single& follower, uint64_t term, std::vector<raft::Entry> entries) {
  Message m = message(MessageType::kApp, 2, 1, term);
  m.entries = std::move(entries);
  REQUIRE(follower.node->step(std::move(m)).ok());
}

Index committed_at(const Single& member) { return member.node->raft().log().committed(); }

}  // namespace

TEST_CASE("promises: both followers get one after the leader's sync") {
  Promiser leader;
  leader.receive(MessageType::kProp, 2, "put");
  CHECK(leader.node->raft().promised() == Index(0));
  const std::vector<Message> promises = leader.sent(MessageType::kCommitPromise);
  REQUIRE(promises.size() == 2);
  CHECK(promises[0].to == NodeId(2));
  CHECK(promises[1].to == NodeId(3));
  CHECK(promises[0].commit == Index(2));
  CHECK(committed_at(leader) == Index(1));
}

TEST_CASE("promises: none is given where it is useless or unsound") {
  SUBCASE("the leader's own proposal") {
    Promiser leader;
    REQUIRE(leader.node->propose(raft::make_entry("put").data).ok());
    CHECK(leader.sent(MessageType::kCommitPromise).empty());
  }
  SUBCASE("a member that does not understand it") {
    Promiser leader({1, 2, kGoMember});
    for (const uint64_t proposer : {uint64_t{2}, kGoMember}) leader.receive(MessageType::kProp, proposer, "put");
    CHECK(leader.sent(MessageType::kCommitPromise).empty());
  }
  SUBCASE("five voters") {
    Promiser leader({1, 2, 3, 4, 5});
    leader.receive(MessageType::kProp, 2, "put");
    CHECK(leader.sent(MessageType::kCommitPromise).empty());
  }
  SUBCASE("a pending membership change") {
    Promiser leader;
    leader.receive(MessageType::kProp, 2, "put");
    REQUIRE(leader.node->propose_conf_change(raft::ConfChange{1, raft::ConfChangeType::kAddNode, NodeId(4), ""}).ok());
    CHECK(leader.sent(MessageType::kCommitPromise).empty());
  }
}

TEST_CASE("promises: none is given while a follower has a backlog, because all reads might wait for it") {
  Promiser leader;
  SUBCASE("a large entry is on its way") {
    REQUIRE(leader.node->propose(raft::make_entry(std::string(1 << 20, 'x')).data).ok());
  }
  SUBCASE("the leader has lost track of its log") {
    REQUIRE(leader.node->propose(raft::make_entry("lost").data).ok());
    leader.node->report_unreachable(NodeId(2));
  }
  SUBCASE("it has lost track of the other follower's") {
    REQUIRE(leader.node->propose(raft::make_entry("lost").data).ok());
    leader.node->report_unreachable(NodeId(3));
  }
  (void)leader.work();
  leader.receive(MessageType::kProp, 2, "put");
  CHECK(leader.sent(MessageType::kCommitPromise).empty());
  leader.receive(MessageType::kReadIndex, 3, "read");
  const std::vector<Message> responses = leader.sent(MessageType::kReadIndexResp);
  REQUIRE(responses.size() == 1);
  CHECK(responses[0].index == Index(1));

  REQUIRE(leader.acknowledge(2, 2).ok());
  REQUIRE(leader.acknowledge(3, 2).ok());
  leader.receive(MessageType::kProp, 2, "put");
  (void)leader.work();
  CHECK(leader.node->raft().promised() == Index(4));
}

TEST_CASE("promises: an excluded entry holds back those after it until it is committed") {
  Promiser leader;
  leader.receive(MessageType::kProp, 2, "revoke");
  leader.receive(MessageType::kProp, 2, "put");
  CHECK(leader.sent(MessageType::kCommitPromise).empty());
  REQUIRE(leader.acknowledge(3, 2).ok());
  const std::vector<Message> promises = leader.sent(MessageType::kCommitPromise);
  REQUIRE(promises.size() == 2);
  CHECK(promises[0].commit == Index(3));
}

TEST_CASE("promises: a read covers what is promised, and gets its index before the commit only with a promise") {
  Promiser leader;
  leader.receive(MessageType::kProp, 2, "put");
  (void)leader.work();
  leader.receive(MessageType::kReadIndex, 2, "first");
  // No promise is given from here on.
  REQUIRE(leader.node->propose_conf_change(raft::ConfChange{1, raft::ConfChangeType::kAddNode, NodeId(4), ""}).ok());
  leader.receive(MessageType::kReadIndex, 3, "second");
  std::vector<Message> responses = leader.sent(MessageType::kReadIndexResp);
  REQUIRE(responses.size() == 1);
  CHECK(responses[0].to == NodeId(2));
  CHECK(responses[0].index == Index(2));
  CHECK(responses[0].commit == Index(2));
  REQUIRE(leader.acknowledge(2, 2).ok());
  responses = leader.sent(MessageType::kReadIndexResp);
  REQUIRE(responses.size() == 1);
  CHECK(responses[0].to == NodeId(3));
  CHECK(responses[0].index == Index(2));
  CHECK(responses[0].commit == Index(0));
}

TEST_CASE("promises: a follower commits what it has synced of the promising term") {
  Single follower({1, 2, 3});
  SUBCASE("the promise overtakes the entries") {
    step_promise(follower, 1, 1);
    step_first_entries(follower, 1, {raft::test::entry(1, 1), raft::test::entry(1, 2)});
    CHECK(committed_at(follower) == Index(0));
    (void)follower.work();
    CHECK(committed_at(follower) == Index(1));
  }
  SUBCASE("its entry is of an earlier term") {
    step_first_entries(follower, 1, {raft::test::entry(1, 1)});
    (void)follower.work();
    step_promise(follower, 2, 1);
    CHECK(committed_at(follower) == Index(0));
  }
  SUBCASE("the promise is of an earlier term") {
    step_promise(follower, 1, 1);
    step_first_entries(follower, 2, {raft::test::entry(2, 1)});
    (void)follower.work();
    CHECK(committed_at(follower) == Index(0));
  }
}

TEST_CASE("promises: a follower's read waits for the promised entry") {
  Single follower({1, 2, 3});
  Message response = message(MessageType::kReadIndexResp, 2, 1, 1);
  response.index = response.commit = Index(1);
  response.entries.push_back(raft::make_entry("read"));
  REQUIRE(follower.node->step(std::move(response)).ok());
  (void)follower.work();
  CHECK(follower.reads.empty());
  step_first_entries(follower, 1, {raft::test::entry(1, 1)});
  (void)follower.work();
  REQUIRE(follower.reads.size() == 1);
  CHECK(follower.reads[0].index == Index(1));
}
