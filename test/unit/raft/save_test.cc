// What is saved, what waits for a save, and what a restart finds.
#include "unit/raft/support.h"

namespace raft::test {
namespace {

TEST_CASE("raft: a member starts as a follower with its stored state") {
  Node node({.voters = {3, 1, 2}, .learners = {5, 4}, .vote = 3});
  node.disk.state.commit = Index(2);
  node.restart();
  const std::string events = node.events();
  CHECK(events.find("follower t2") != std::string::npos);
  CHECK(events.find("voters 1 2 3 learners 4 5") != std::string::npos);
  CHECK(node->id() == NodeId(1));
  CHECK(node->hard_state() == node.disk.state);
  CHECK(node->applied() == Index(1));
  CHECK(node->saved() == Index(3));
  CHECK(!node->has_unsaved());
  CHECK(node.sent() == kNothing);
}

TEST_CASE("raft: after a torn write, a member adopts its last entry's term without a vote") {
  CHECK(Node({.term = 1, .vote = 3}).begin_save() == "t2 vote 0 commit 1 []");
}

TEST_CASE("raft: a commit index alone causes no save") {
  Follower node;
  CHECK(node.step(From(2, 2).append(at(3, 2), {}, 3)) == "to 2: ack t2 3");
  CHECK(node->hard_state().commit == Index(3));
  CHECK(!node->has_unsaved());
  CHECK(node.begin_save() == kNothing);
}

TEST_CASE("raft: responses that wait for a save") {
  struct Row {
    std::string rule;
    Message in;
    std::string save, out;
  };
  for (const Row& row : {
           Row{"a vote in a new term", From(2, 4).ask(kVote, at(3, 2)), "t4 vote 2 commit 1 []", "to 2: vote t4 granted"},
           Row{"a vote in a saved term", From(2, 3).ask(kVote, at(3, 2)), "t3 vote 2 commit 1 []", "to 2: vote t3 granted"},
           Row{"an acknowledgement in a new term", From(2, 4).append(at(3, 2)), "t4 vote 0 commit 1 []", "to 2: ack t4 3"},
           Row{"one of new entries", From(2, 4).append(at(3, 2), {4}, 4), "t4 vote 0 commit 4 [4]", "to 2: ack t4 4"},
       }) {
    CAPTURE(row.rule);
    Node node({.term = 3});
    CHECK(node.step(row.in) == kNothing);
    CHECK(node.begin_save() == row.save);
    CHECK(node.step(row.in) == kNothing);
    CHECK(node->has_unsaved());
    node.end_save();
    CHECK(node.sent() == row.out);
    CHECK(!node->has_unsaved());
  }
}

TEST_CASE("raft: a save that began before a vote does not release it") {
  Node node;
  node.step(From(3, 3).ask(kVote, at(1, 1)));
  node.begin_save();
  node.step(From(2, 3).ask(kVote, at(3, 2)));
  node.end_save();
  CHECK(node.sent().find("granted") == std::string::npos);
  node.save();
  CHECK(node.sent() == "to 2: vote t3 granted");
}

TEST_CASE("raft: one save runs at a time, has all unsaved entries, and is acknowledged at its end") {
  Follower node;
  node.step(From(2, 2).append(at(3, 2), {2}));
  node.begin_save();
  node.step(From(2, 2).append(at(4, 2), {2}));
  node.step(From(2, 2).append(at(5, 2), {2}));
  CHECK(node.begin_save() == kNothing);
  node.end_save();
  CHECK(node.sent() == "to 2: ack t2 4");
  CHECK(node.begin_save() == "t2 vote 0 commit 1 [5..6]");
  node.end_save();
  CHECK(node.sent() == "to 2: ack t2 6");
}

TEST_CASE("raft: entries that are replaced during their save are neither saved nor acknowledged") {
  for (const uint64_t kept : {2, 3, 4}) {
    CAPTURE(kept);
    Follower node;
    node.step(From(2, 2).append(at(3, 2), {2, 2}));
    node.begin_save();
    node.step(From(3, 3).append(at(kept, 2), {3}));
    CHECK(node->saved().value() == std::min<uint64_t>(kept, 3));
    node.end_save();
    CHECK(node->saved().value() == kept);
    CHECK(node.sent() == kNothing);
    node.save();
    CHECK(node.sent() == std::format("to 3: ack t3 {}", kept + 1));
    CHECK(node.disk.log.last() == at(kept + 1, 3));
  }
}

TEST_CASE("raft: an acknowledgement for one leader does not go to the next") {
  Follower node;
  node.step(From(2, 2).append(at(3, 2), {2}));
  CHECK(node.answer(From(3, 3).heartbeat()) == "to 3: echo t3");
}

TEST_CASE("raft: committed entries can be applied before they are saved, and compacted afterwards") {
  Follower node;
  node.step(From(2, 2).append(at(3, 2), {2, 2}, 5));
  node->on_applied(Index(5));
  CHECK(node.begin_save() == "t2 vote 0 commit 5 [4..5]");
  node->compact(Index(3));
  node.end_save();
  node->compact(Index(5));
  node->compact(Index(2));
  CHECK(node->log().first_index() == Index(6));
  CHECK(node.sent() == "to 2: ack t2 5");
}

}  // namespace
}  // namespace raft::test
