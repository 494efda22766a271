// Proposals and membership changes (wire-and-disk 4.9).
#include "unit/raft/support.h"

namespace raft::test {
namespace {

TEST_CASE("raft: a change of voters 2 4 and learner 6") {
  const std::string same = "voters 2 4 learners 6";
  struct Row {
    std::string rule;
    ConfChange in;
    std::string result;
  };
  for (const Row& row : {
           Row{"adds a voter in order", change(kAddNode, 3), "voters 2 3 4 learners 6"},
           Row{"adds a learner in order", change(kAddLearnerNode, 5), "voters 2 4 learners 5 6"},
           Row{"promotes", change(kAddNode, 6), "voters 2 4 6"},
           Row{"demotes", change(kAddLearnerNode, 2), "voters 4 learners 2 6"},
           Row{"removes a voter", change(kRemoveNode, 4), "voters 2 learners 6"},
           Row{"removes a learner", change(kRemoveNode, 6), "voters 2 4"},
           Row{"was refused", change(kAddNode, 0), same},
           Row{"is an update", change(kUpdateNode, 6), same},
           Row{"adds an existing voter", change(kAddNode, 2), same},
           Row{"adds an existing learner", change(kAddLearnerNode, 6), same},
           Row{"removes a non-member", change(kRemoveNode, 9), same},
       }) {
    CAPTURE(row.rule);
    CHECK(text(*changed(members({4, 2}, {6}), row.in)) == row.result);
  }
}

TEST_CASE("raft: a change fails if its type is unknown or it leaves no voter") {
  for (const ConfChangeType type : {kRemoveNode, kAddLearnerNode, static_cast<ConfChangeType>(4)}) {
    CHECK(!changed(members({1}, {2}), change(type, 1)).ok());
  }
}

TEST_CASE("raft: a quorum is more than half of the voters, whatever the learners say") {
  Numbers voters;
  for (const uint64_t needed : {1, 1, 2, 2, 3, 3}) {
    CAPTURE(voters.size());
    const ConfState state = members(voters, {8, 9});
    CHECK(is_quorum(state, [&](NodeId id) { return id.value() <= needed; }) == !voters.empty());
    CHECK(!is_quorum(state, [&](NodeId id) { return id.value() < needed || id.value() >= 8; }));
    voters.push_back(voters.size() + 1);
  }
}

TEST_CASE("raft: founders are committed entries of term 1, neither saved nor applied") {
  Node node({.voters = {}, .term = 0, .log = {}, .commit = 0});
  node->found({change(kAddNode, 2), change(kAddNode, 1)});
  CHECK(text(node->log()) == "1 1");
  CHECK(node->applied() == Index(0));
  CHECK(node.begin_save() == "t1 vote 0 commit 2 [1..2]");
  node.apply();
  CHECK(node.events() == "follower t1; voters 2; voters 1 2");
}

TEST_CASE("raft: a follower forwards requests with their sender, or drops them without a leader") {
  for (const Message& m : {From(3).propose(), From(3).read("r"), From(3).transfer()}) {
    CHECK(Follower().step(m) == "to 2: " + text(m));
    CHECK(Node().step(m) == kNothing);
  }
}

TEST_CASE("raft: a follower forwards its proposals in one message, and refuses them without a leader") {
  Follower node;
  CHECK(node->propose({make_entry("a"), make_entry("b")}));
  CHECK(node.sent() == "to 2: propose 2 for 1");
  CHECK(text(node->log()) == "1 2 2");
  node->forget_leader();
  CHECK(!node.propose());
  node->campaign();
  CHECK(!node.propose());
}

TEST_CASE("raft: a proposal is refused as a whole") {
  struct Row {
    std::string rule;
    std::vector<Entry> in;
  };
  for (const Row& row : {
           Row{"no entries", {}},
           Row{"an undecodable change", {make_entry("a"), {.type = EntryType::kConfChange, .data = make_entry("\x80").data}}},
           Row{"a joint change", {make_entry("a"), {.type = EntryType::kConfChangeV2}}},
       }) {
    CAPTURE(row.rule);
    CHECK(!Follower()->propose(row.in));
    Leader node;
    CHECK(!node->propose(row.in));
    node->receive(From(2).send({.type = kProp, .entries = row.in}));
    CHECK(node->log().last() == at(4, 3));
  }
}

TEST_CASE("raft: a change takes effect when applied, and the new member is probed at once") {
  Leader node;
  node.propose(change(kAddLearnerNode, 4));
  node.replicate();
  CHECK(node.committed() == 5);
  CHECK(text(node->members()) == "voters 1 2 3");
  CHECK(node->awaits_change());
  node.apply();
  CHECK(!node->awaits_change());
  CHECK(node.events() == "voters 1 2 3 learners 4");
  CHECK(node.sent() == "to 4: append t3 after 4@3 [5] commit 5");
  CHECK(node.peer(4).is_learner);
}

TEST_CASE("raft: a change that the state machine refuses makes way for the next") {
  Leader node;
  node.propose(change(kAddNode, 4));
  node.replicate();
  node->apply_change(change(kAddNode, 0));
  node->on_applied(Index(5));
  CHECK(text(node->members()) == "voters 1 2 3");
  CHECK(!node->awaits_change());
}

TEST_CASE("raft: a leader replaces a change with an empty entry") {
  NewLeader node({.voters = {1}});
  const Entry addition = make_entry(change(kAddNode, 2));
  SUBCASE("until it has applied the entries of earlier terms") {
    node->on_applied(Index(2));
    CHECK(node->propose({addition}));
    node->on_applied(Index(3));
    CHECK(!node->awaits_change());
  }
  SUBCASE("until it has applied the previous change") {
    node.apply();
    node->propose({addition});
    node.save();
    CHECK(node->propose({addition}));
  }
  SUBCASE("if it is the second in a proposal") {
    node.apply();
    CHECK(node->propose({addition, addition}));
    CHECK(node->log().at(Index(5)).type == EntryType::kConfChange);
  }
  SUBCASE("if it would leave no voter") {
    node.apply();
    CHECK(node.propose(change(kRemoveNode, 1)));
    CHECK(!node->awaits_change());
  }
  const Index last = node->log().last_index();
  CHECK(last > Index(4));
  CHECK(node->log().at(last) == Entry{.term = Term(3), .index = last});
}

TEST_CASE("raft: a smaller quorum commits entries and confirms reads at once") {
  Leader node({.voters = {1, 2}});
  node.propose(change(kRemoveNode, 2));
  node.replicate();
  node.propose();
  node.save();
  node->read("r");
  CHECK(node.reads() == kNothing);
  node.apply();
  CHECK(node.committed() == 6);
  CHECK(node.reads().starts_with("r at "));
  CHECK(node->peers().empty());
}

TEST_CASE("raft: a removed leader leads on, takes no proposals and counts in no quorum") {
  Leader node;
  node.propose(change(kRemoveNode, 1));
  node.replicate();
  node.propose();
  node.apply();
  CHECK(!node.propose());
  node.answer(From(2).propose());
  CHECK(node->log().last() == at(6, 3));
  CHECK(node.step(From(2).read("r"), kReadIndexResp) == kNothing);
  node.step(From(2, 3).ack(6));
  CHECK(node.committed() == 5);
  node.step(From(3, 3).ack(6));
  CHECK(node.committed() == 6);
  CHECK(node.state() == "leader t3");
}

}  // namespace
}  // namespace raft::test
