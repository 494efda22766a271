// Linearizable reads (wire-and-disk 4.8).
#include "unit/raft/support.h"

namespace raft::test {
namespace {

// Ends the turn, which must send one heartbeat to member 2, and returns its context.
std::string read_round(Node& node) {
  std::vector<Message> messages = node.take();
  std::erase_if(messages, [](const Message& m) { return m.type != kHeartbeat || m.to != NodeId(2); });
  REQUIRE(messages.size() == 1);
  CHECK(messages[0].context.size() == 8);
  return messages[0].context;
}

TEST_CASE("raft: the reads of a turn share a round, which a quorum of distinct voters confirms") {
  Leader node({.voters = {1, 2, 3, 4}, .learners = {5}});
  node->read("a");
  node->read("b");
  node->receive(From(4).read("c"));
  const std::string context = read_round(node);
  for (const uint64_t id : {2, 2, 5, 9}) node.step(From(id, 3).echo(context));
  CHECK(node.reads() == kNothing);
  CHECK(node.step(From(3, 3).echo(context)) == "to 4: read t3 c at 4");
  CHECK(node.reads() == "a at 4; b at 4");
  node.step(From(4, 3).echo(context));
  CHECK(node.reads() == kNothing);
}

TEST_CASE("raft: what does not confirm a read") {
  Leader node;
  node.tick();
  const std::string before = node.take().at(0).context;
  node->read("r");
  const std::string context = read_round(node);
  struct Row {
    std::string rule;
    Message in;
  };
  for (const Row& row : {
           Row{"a heartbeat from before the read", From(2, 3).echo(before)},
           Row{"a context that was never sent", From(2, 3).echo("unknown!")},
           Row{"a longer context", From(2, 3).echo(context + "x")},
           Row{"a shorter context", From(2, 3).echo(context.substr(1))},
           Row{"a response of an earlier term", From(2, 2).echo(context)},
           Row{"an acknowledgement", From(2, 3).ack(4)},
           Row{"another member's read", From(2).read("other")},
       }) {
    CAPTURE(row.rule);
    node.step(row.in);
    CHECK(node.reads() == kNothing);
  }
}

TEST_CASE("raft: rounds overlap, and each confirms the reads before it") {
  Leader node;
  std::vector<std::string> contexts;
  for (const char* name : {"a", "b", "c"}) {
    node->read(name);
    contexts.push_back(read_round(node));
  }
  node.step(From(2, 3).echo(contexts[1]));
  CHECK(node.reads() == "a at 4; b at 4");
  node.step(From(3, 3).echo(contexts[0]));
  CHECK(node.reads() == kNothing);
  node.step(From(3, 3).echo(contexts[2]));
  CHECK(node.reads() == "c at 4");
}

TEST_CASE("raft: a read needs no heartbeats if leader and asker are a quorum") {
  struct Row {
    std::string rule;
    Setup setup;
    bool at_once;
  };
  for (const Row& row : {
           Row{"a sole voter and a learner", {.voters = {1}, .learners = {2}}, true},
           Row{"two of two", {.voters = {1, 2}}, true},
           Row{"two of three", {}, true},
           Row{"two of four", {.voters = {1, 2, 3, 4}}, false},
           Row{"a learner adds nothing", {.voters = {1, 3}, .learners = {2}}, false},
           Row{"a non-member adds nothing", {.voters = {1, 3}}, false},
       }) {
    CAPTURE(row.rule);
    CHECK(Leader(row.setup).step(From(2).read("r"), row.at_once ? kNone : kReadIndexResp) ==
          (row.at_once ? "to 2: read t3 r at 4" : ""));
  }
}

TEST_CASE("raft: a leader's own read that is forwarded back to it still needs a quorum") {
  Leader node;
  node->receive(From(1).read("r"));
  const std::string context = read_round(node);
  CHECK(node.reads() == kNothing);
  node.step(From(2, 3).echo(context));
  CHECK(node.reads() == "r at 4");
}

TEST_CASE("raft: reads wait for the first commit of the term, also those that need no heartbeats") {
  NewLeader node;
  CHECK(node.step(From(2).read("r"), kReadIndexResp) == kNothing);
  CHECK(node.step(From(3, 3).ack(4), kReadIndexResp) == "to 2: read t3 r at 4");

  Node sole({.voters = {1}});
  sole->campaign();
  sole.begin_save();
  sole.end_save();
  sole->read("r");
  CHECK(sole.reads() == kNothing);
  sole.save();
  CHECK(sole.reads() == "r at 4");
}

TEST_CASE("raft: reads and confirmations end with the term") {
  Leader node({.voters = {1, 2, 3, 4}});
  node->read("old");
  node.step(From(2, 3).echo(read_round(node)));
  node->step_down();
  node.elect();
  node.replicate();
  node->read("new");
  const std::string context = read_round(node);
  node.step(From(3, 4).echo(context));
  CHECK(node.reads() == kNothing);
  node.step(From(4, 4).echo(context));
  CHECK(node.reads() == "new at 5");
}

TEST_CASE("raft: at most 65,536 reads wait") {
  Leader node({.voters = {1, 2}});
  for (int i = 0; i < 65'536; ++i) node->read("kept");
  node->read("dropped");
  node->receive(From(2, 3).echo(read_round(node)));
  const Output output = node->take_output();
  REQUIRE(output.reads.size() == 65'536);
  CHECK(output.reads.back().context == "kept");
  node->read("next");
  node.step(From(2, 3).echo(read_round(node)));
  CHECK(node.reads() == "next at 4");
}

TEST_CASE("raft: a read response of a non-member does not count") {
  Follower node;
  node.step(From(9, 2).read_at("r", 1));
  CHECK(node.reads() == kNothing);
}

TEST_CASE("raft: a follower asks its leader, and outputs a response of its term at once") {
  Follower node;
  node->read("r");
  CHECK(node.sent() == "to 2: read r for 1");
  node.step(From(3, 1).read_at("r", 1));
  CHECK(node.reads() == kNothing);
  node.step(From(2, 2).read_at("r", 9));
  CHECK(node.reads() == "r at 9");
  CHECK(node.committed() == 1);
  node->forget_leader();
  node->read("dropped");
  CHECK(node.sent() == kNothing);
}

}  // namespace
}  // namespace raft::test
