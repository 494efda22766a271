// Commit promises, and the reads that depend on them (wire-and-disk 4.12).
#include "unit/raft/support.h"

namespace raft::test {
namespace {

// Every member takes promises, and any entry but "special" may be promised.
Setup with_promises(Setup setup = {}) {
  if (!setup.options.takes_promises) setup.options.takes_promises = [](NodeId) { return true; };
  if (!setup.options.may_promise) setup.options.may_promise = [](const Entry& entry) { return entry.payload() != "special"; };
  return setup;
}

// --- the leader ---

TEST_CASE("raft: a forwarded entry is promised once it is saved, once, to all other voters") {
  Leader node(with_promises({.learners = {4}}));
  CHECK(node.step(From(2).propose(), kCommitPromise) == kNothing);
  node.begin_save();
  CHECK(node.step(From(3).propose(), kCommitPromise) == kNothing);
  node.end_save();
  CHECK(node.sent() == "to 2: promise t3 5; to 3: promise t3 5");
  CHECK(node.sent() == kNothing);
  CHECK(node->promised() == Index(5));
  CHECK(node.committed() == 4);
  node.step(From(2, 4).heartbeat());
  CHECK(node->promised() == Index(0));
}

TEST_CASE("raft: how far a leader promises") {
  const Message own = From(1).propose();
  const Message forwarded = From(2).propose();
  const Message update = From(2).send({.type = kProp, .entries = {make_entry(change(kUpdateNode, 2))}});
  struct Row {
    std::string rule;
    Setup setup;
    std::vector<Message> in;
    uint64_t promised;
  };
  for (const Row& row : {
           Row{"up to the last forwarded entry", {}, {own, forwarded, own}, 6},
           Row{"nothing for itself", {}, {own}, 0},
           Row{"nothing for a learner", {.learners = {4}}, {From(4).propose()}, 0},
           Row{"nothing that is committed", {}, {forwarded, From(3, 3).ack(5)}, 0},
           Row{"up to an entry that may not be promised", {}, {forwarded, From(2).propose("special"), forwarded}, 5},
           Row{"past such an entry once it is committed", {}, {From(2).propose("special"), forwarded, From(3, 3).ack(5)}, 6},
           Row{"nothing during a membership change", {}, {forwarded, update}, 0},
           Row{"nothing among two voters", {.voters = {1, 2}}, {forwarded}, 0},
           Row{"nothing among four voters", {.voters = {1, 2, 3, 4}}, {forwarded}, 0},
           Row{"nothing if a voter takes none",
               {.options = {.takes_promises = [](NodeId id) { return id != NodeId(3); }}},
               {forwarded},
               0},
           Row{"nothing while a voter is probed", {}, {forwarded, From(3, 3).reject(5, at(4, 3))}, 0},
           Row{"with 128 KiB in flight", {}, {From(2).propose(std::string(128 << 10, 'x'))}, 5},
           Row{"nothing with more in flight", {}, {From(2).propose(std::string(128 << 10, 'x')), forwarded}, 0},
           Row{"nothing that was not sent", {.options = {.in_flight_bytes_max = 1}}, {own, forwarded, From(2, 3).ack(5)}, 0},
       }) {
    CAPTURE(row.rule);
    Leader node(with_promises(row.setup));
    for (const Message& m : row.in) node.step(m);
    node.save();
    CHECK(node.sent(kCommitPromise).empty() == (row.promised == 0));
    CHECK(node->promised().value() == row.promised);
  }
}

TEST_CASE("raft: a leader promises nothing without the option, or before it has applied earlier terms") {
  CHECK(Leader().answer(From(2).propose(), kCommitPromise) == kNothing);
  NewLeader node(with_promises());
  node.replicate();
  CHECK(node.answer(From(2).propose(), kCommitPromise) == kNothing);
  node.apply();
  CHECK(node.sent() == "to 2: promise t3 5; to 3: promise t3 5");
}

TEST_CASE("raft: a leader does not ask about the same entry at every turn") {
  for (const bool allowed : {false, true}) {
    int calls = 0;
    const auto may_promise = [&](const Entry&) {
      ++calls;
      return allowed;
    };
    Leader node(with_promises({.options = {.may_promise = may_promise}}));
    node.answer(From(2).propose());
    for (int i = 0; i < 3; ++i) node.heartbeat_round(2);
    CHECK(calls == 1);
  }
}

TEST_CASE("raft: a leader's read uses the promised index, and waits for its commit") {
  Leader node(with_promises());
  node.answer(From(2).propose());
  node->read("r");
  node.step(From(3, 3).echo(node.take().at(0).context));
  CHECK(node.reads() == kNothing);
  node.step(From(3, 3).ack(5));
  CHECK(node.reads() == "r at 5");
}

TEST_CASE("raft: a read response carries the promise, or waits for the commit") {
  bool takes = true;
  Leader node(with_promises({.learners = {4}, .options = {.takes_promises = [&](NodeId) { return takes; }}}));
  node.answer(From(2).propose());
  CHECK(node.step(From(3).read("a"), kReadIndexResp) == "to 3: read t3 a at 5 promise 5");
  uint64_t asker = 3;
  SUBCASE("if the asker takes no promises") { takes = false; }
  SUBCASE("if the asker is no quorum with the leader") { asker = 4; }
  SUBCASE("during a membership change") { node.propose(change(kAddNode, 4)); }
  node->receive(From(asker).read("b"));
  for (const Message& m : node.take()) {
    CHECK(m.type != kReadIndexResp);
    if (m.type == kHeartbeat) CHECK(node.step(From(m.to.value(), 3).echo(m.context), kReadIndexResp) == kNothing);
  }
  CHECK(node.step(From(2, 3).ack(5), kReadIndexResp) == std::format("to {}: read t3 b at 5", asker));
}

// Returns the context of the heartbeats that a read at member `asker` causes.
std::string begin_read(Leader& node, uint64_t asker, const std::string& name) {
  asker == 1 ? node->read(name) : node->receive(From(asker).read(name));
  const std::vector<Message> sent = node.take();
  REQUIRE(sent.back().type == kHeartbeat);
  return sent.back().context;
}

TEST_CASE("raft: a read does not wait for a promised entry that no voter has saved") {
  struct Row {
    std::string rule;
    uint64_t saved_by_2, saved_by_3;
    bool is_released;
  };
  for (const Row& row : {Row{"neither has it", 4, 3, true}, Row{"the proposer has it", 5, 4, false},
                         Row{"the other has it", 4, 5, false}, Row{"one does not say", 4, 0, false}}) {
    CAPTURE(row.rule);
    Leader node(with_promises({.learners = {4}}));
    node.answer(From(2).propose());
    (void)begin_read(node, 1, "own");
    const std::string round = begin_read(node, 3, "forwarded");
    CHECK(node.step(From(2, 3).echo(round, row.saved_by_2), kReadIndexResp) == kNothing);
    CHECK(node.reads() == kNothing);
    CHECK(node.step(From(3, 3).echo(round, row.saved_by_3), kReadIndexResp) ==
          (row.is_released ? "to 3: read t3 forwarded at 4" : kNothing));
    CHECK(node.reads() == (row.is_released ? "own at 4" : kNothing));
    CHECK(node.step(From(2, 3).ack(5), kReadIndexResp) == kNothing);
    CHECK(node.reads() == (row.is_released ? kNothing : "own at 5"));
  }
}

TEST_CASE("raft: what a voter had saved before a read began does not release it") {
  Leader node(with_promises());
  node.answer(From(2).propose());
  const std::string first = begin_read(node, 1, "a"), second = begin_read(node, 3, "b");
  node.step(From(2, 3).echo(first, 4));
  CHECK(node.step(From(3, 3).echo(second, 4), kReadIndexResp) == kNothing);
  CHECK(node.reads() == "a at 4");
  node->tick();
  CHECK(node.take().at(0).context == second);  // The round is repeated, in case it was lost.
  CHECK(node.step(From(2, 3).echo(second, 4), kReadIndexResp) == "to 3: read t3 b at 4");
}

// --- the follower ---

TEST_CASE("raft: a follower with a promise reports what it has saved") {
  Follower node(with_promises());
  const auto reported = [&node] {
    node->receive(From(2, 2).heartbeat());
    return node.take().at(0).index.value();
  };
  CHECK(reported() == 0);
  node.step(From(2, 2).append(at(3, 2), {2}));
  node.step(From(2, 2).promise(4));
  CHECK(reported() == 3);
  node.save();
  CHECK(reported() == 4);
}

TEST_CASE("raft: what a follower commits by a promise") {
  const From leader(2, 3);
  const Message append = leader.append(at(3, 2), {3, 3});
  struct Row {
    std::string rule;
    std::vector<Message> in;
    uint64_t commit, promised;
  };
  for (const Row& row : {
           Row{"no more than promised", {append, leader.promise(4)}, 4, 4},
           Row{"no more than it has", {append, leader.promise(9)}, 5, 9},
           Row{"entries that arrive later", {leader.promise(5), append}, 5, 5},
           Row{"up to the highest promise", {leader.promise(5), leader.promise(4), append}, 5, 5},
           Row{"no entry of an earlier term", {leader.append(at(3, 2)), leader.promise(5)}, 1, 5},
           Row{"nothing by a stale promise", {append, From(3, 2).promise(5)}, 1, 0},
           Row{"nothing after the promise's term", {leader.promise(5), From(3, 4).append(at(3, 2), {4, 4})}, 1, 0},
       }) {
    CAPTURE(row.rule);
    Follower node(with_promises({.term = 3}));
    for (const Message& m : row.in) node.step(m);
    node.begin_save();
    CHECK(node.committed() == 1);
    node.save();
    CHECK(node.committed() == row.commit);
    CHECK(node->promised().value() == row.promised);
  }
}

TEST_CASE("raft: a promise of saved entries commits at once, and gets no answer") {
  Follower node(with_promises());
  CHECK(node.step(From(2, 2).promise(3)) == kNothing);
  CHECK(node.committed() == 3);
}

TEST_CASE("raft: a follower holds a read with a promise") {
  Follower node(with_promises());
  node.step(From(2, 2).append(at(3, 2), {2}));
  node.step(From(2, 2).read_at("r", 4, 4));
  CHECK(node.reads() == kNothing);
  SUBCASE("until it commits the index") {
    node.save();
    CHECK(node.reads() == "r at 4");
  }
  SUBCASE("and drops it with the term") {
    node.answer(From(3, 3).append(at(3, 2), {3}, 4));
    CHECK(node.reads() == kNothing);
  }
}

TEST_CASE("raft: a follower holds at most 65,536 reads") {
  Follower node(with_promises({.voters = {1, 2}}));
  const Message response = From(2, 2).read_at("r", 4, 4);
  for (int i = 0; i <= 65'536; ++i) node->receive(response);
  node->receive(From(2, 2).append(at(3, 2), {2}, 4));
  CHECK(node->take_output().reads.size() == 65'536);
}

}  // namespace
}  // namespace raft::test
