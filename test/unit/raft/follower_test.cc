// How a follower takes heartbeats and appends (wire-and-disk 4.5 and 4.6).
#include "unit/raft/support.h"

namespace raft::test {
namespace {

TEST_CASE("raft: an append to the log 1 1 3 3 5 with commit 2") {
  const From leader(2, 6);
  const std::string same = "1 1 3 3 5";
  struct Row {
    std::string rule;
    Message in;
    std::string out, log;
    uint64_t commit;
  };
  for (const Row& row : {
           Row{"extends it", leader.append(at(5, 5), {6, 6}, 6), "ack t6 7", "1 1 3 3 5 6 6", 6},
           Row{"may overlap it", leader.append(at(3, 3), {3, 5, 6}), "ack t6 6", "1 1 3 3 5 6", 2},
           Row{"may be empty", leader.append(at(5, 5), {}, 4), "ack t6 5", same, 4},
           Row{"truncates nothing without a conflict", leader.append(at(2, 1), {3}), "ack t6 3", same, 2},
           Row{"truncates at a conflict", leader.append(at(2, 1), {3, 4}), "ack t6 4", "1 1 3 4", 2},
           Row{"may replace all that is uncommitted", leader.append(at(2, 1), {2}), "ack t6 3", "1 1 2", 2},
           Row{"commits only what matched", leader.append(at(3, 3), {}, 9), "ack t6 3", same, 3},
           Row{"before the commit gets the commit", leader.append(at(0, 0), {1}), "ack t6 2", same, 2},
           Row{"across the commit is taken", leader.append(at(0, 0), {1, 1, 6}), "ack t6 3", "1 1 6", 2},
           Row{"after a gap gets the last entry as hint", leader.append(at(8, 6), {6}, 9), "reject t6 8 hint 5@5", same, 2},
           Row{"gets no hint after its index", leader.append(at(3, 4)), "reject t6 3 hint 3@3", same, 2},
           Row{"gets a hint of its term", leader.append(at(5, 3)), "reject t6 5 hint 4@3", same, 2},
           Row{"gets no hint of a higher term", leader.append(at(5, 2)), "reject t6 5 hint 2@1", same, 2},
       }) {
    CAPTURE(row.rule);
    for (const uint64_t compacted : {0, 2}) {
      CAPTURE(compacted);
      Node node({.term = 6, .log = {1, 1, 3, 3, 5}, .commit = 2, .compacted = compacted});
      for (int repeat = 0; repeat < 2; ++repeat) CHECK(node.answer(row.in) == "to 2: " + row.out);
      CHECK(text(node.disk.log) == row.log.substr(2 * compacted));
      CHECK(node->log().size_bytes() == node.disk.log.size_bytes());
      CHECK(node.committed() == row.commit);
    }
  }
}

TEST_CASE("raft: an append that only raises the commit index gets no response, but its repetition does") {
  const From leader(2, 6);
  Node node({.term = 6, .log = {1, 1, 3, 3, 5}, .commit = 2});
  CHECK(node.answer(leader.append(at(5, 5), {6, 6}, 2)) == "to 2: ack t6 7");
  for (const uint64_t commit : {6, 9}) {
    CHECK(node.answer(leader.append(at(7, 6), {}, commit)) == kNothing);
    CHECK(node.committed() == std::min<uint64_t>(commit, 7));
    CHECK(node.answer(leader.append(at(7, 6), {}, commit)) == "to 2: ack t6 7");
  }
  CHECK(node.answer(leader.append(at(8, 6), {}, 8)) == "to 2: reject t6 8 hint 7@6");
}

TEST_CASE("raft: a joining member takes appends from a leader that it does not know") {
  Node node({.voters = {}, .term = 0, .log = {}, .commit = 0});
  CHECK(node.answer(From(9, 4).append(at(1, 1), {4})) == "to 9: reject t4 1 hint 0@0");
  CHECK(node.answer(From(9, 4).append(at(0, 0), {1, 4})) == "to 9: ack t4 2");
}

TEST_CASE("raft: messages that stop a follower") {
  const From leader(2, 6);
  struct Row {
    std::string rule;
    Message in;
    std::string event;
  };
  for (const Row& row : {
           Row{"a heartbeat commits beyond the log", leader.heartbeat(6), "commit 6 beyond 5"},
           Row{"the previous entry contradicts a committed one", leader.append(at(4, 2), {6}, 5),
               "4@2 of 2 contradicts commit 4"},
           Row{"an entry contradicts a committed one", leader.append(at(3, 3), {6, 6}, 5), "4@6 of 2 contradicts commit 4"},
           Row{"a compacted entry is above the last committed term", leader.append(at(1, 4)), "1@4 of 2 contradicts commit 4"},
       }) {
    CAPTURE(row.rule);
    Node node({.term = 6, .log = {1, 1, 3, 3, 5}, .commit = 4, .compacted = 2});
    CHECK(node.answer(row.in) == kNothing);
    CHECK(node.events() == row.event);
    CHECK(text(node->log()) == "3 3 5");
    CHECK(node.committed() == 4);
  }
}

TEST_CASE("raft: a heartbeat commits only what is known to be this leader's") {
  struct Row {
    std::string rule;
    std::vector<Message> in;
    uint64_t commit;
  };
  for (const Row& row : {
           Row{"an entry of its term", {From(2, 2).heartbeat(2)}, 2},
           Row{"not an entry of an earlier term", {From(2, 3).heartbeat(3)}, 1},
           Row{"as far as an append matched", {From(2, 3).append(at(2, 2)), From(2, 3).heartbeat(3)}, 2},
           Row{"not what matched an earlier leader", {From(2, 3).append(at(3, 2)), From(3, 4).heartbeat(3)}, 1},
           Row{"never less than before", {From(2, 2).heartbeat(3), From(2, 2).heartbeat(2)}, 3},
       }) {
    CAPTURE(row.rule);
    Node node;
    for (const Message& m : row.in) node.answer(m);
    CHECK(node.committed() == row.commit);
  }
}

TEST_CASE("raft: each heartbeat is echoed byte for byte, without waiting for the disk") {
  Node node;
  const std::vector<std::string> contexts = {"", std::string("\0\xff\0", 3), std::string(100, 'c')};
  for (const std::string& context : contexts) node->receive(From(2, 3).heartbeat(0, context));
  std::vector<std::string> echoed;
  for (const Message& m : node.take()) {
    CHECK(text(m) == "echo t3");
    echoed.push_back(m.context);
  }
  CHECK(echoed == contexts);
}

}  // namespace
}  // namespace raft::test
