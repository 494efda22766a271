// How a leader sends and commits entries, and its flow control (wire-and-disk 4.2 and 4.7).
#include "unit/raft/support.h"

namespace raft::test {
namespace {

// --- commits ---

TEST_CASE("raft: a new leader commits its entry 4") {
  struct Row {
    std::string rule;
    bool saved;
    std::vector<Message> in;
    uint64_t commit;
  };
  for (const Row& row : {
           Row{"with one follower", true, {From(2, 3).ack(4)}, 4},
           Row{"with two followers, before its own save", false, {From(2, 3).ack(4), From(3, 3).ack(4)}, 4},
           Row{"not by its unsaved copy", false, {From(2, 3).ack(4), From(2, 3).ack(4)}, 1},
           Row{"before any entry of an earlier term", true, {From(2, 3).ack(3), From(3, 3).ack(3)}, 1},
           Row{"not with a learner", true, {From(4, 3).ack(4)}, 1},
           Row{"not with a non-member", true, {From(9, 3).ack(4)}, 1},
           Row{"not by a response of an earlier term", true, {From(2, 2).ack(4)}, 1},
           Row{"not by a response beyond its log", true, {From(2, 3).ack(5)}, 1},
       }) {
    CAPTURE(row.rule);
    Node node({.learners = {4}});
    node.elect();
    node.take();
    if (row.saved) node.save();
    for (const Message& m : row.in) node.step(m);
    CHECK(node.committed() == row.commit);
  }
}

TEST_CASE("raft: the proposals of a turn and the commit index share one append, which waits for no save or tick") {
  Leader node({.voters = {1, 2}});
  node.propose();
  CHECK(node.sent() == "to 2: append t3 after 4@3 [5] commit 4");
  node.save();
  node->receive(From(2, 3).ack(5));
  node.propose();
  CHECK(node.step(From(2).propose()) == "to 2: append t3 after 5@3 [6..7] commit 5");
}

TEST_CASE("raft: an empty append goes once, to followers that can commit more") {
  Node node;
  node.elect();
  node.take();
  CHECK(node.step(From(2, 3).ack(4)) == kNothing);
  node.save();
  CHECK(node.sent() == "to 2: append t3 after 4@3 [] commit 4");
  CHECK(node.step(From(2, 3).ack(4)) == kNothing);
  CHECK(node.step(From(3, 3).ack(4)) == "to 3: append t3 after 4@3 [] commit 4");
}

TEST_CASE("raft: each tick sends heartbeats, which commit at most what was acknowledged") {
  NewLeader node;
  node.step(From(2, 3).ack(4));
  for (int i = 0; i < 2; ++i) {
    node.tick();
    CHECK(node.sent() == "to 2: heartbeat t3 commit 4; to 3: heartbeat t3 commit 0");
  }
}

TEST_CASE("raft: unapplied bytes are the leader's payload of this term") {
  Leader node;
  node.propose("earlier");
  node->step_down();
  node.elect();
  CHECK(node->unapplied_bytes() == 0);
  node.propose("abc");
  node.step(From(2).propose("de"));
  node.replicate();
  CHECK(node->unapplied_bytes() == 5);
  node->on_applied(Index(7));
  CHECK(node->unapplied_bytes() == 2);
  node.apply();
  CHECK(node->unapplied_bytes() == 0);
}

TEST_CASE("raft: the status of peers is ordered by id, and starts over in each term") {
  Leader node({.voters = {1, 3}, .learners = {2}});
  CHECK(node->peers().at(0).id == NodeId(2));
  CHECK(node->peer(NodeId(2)).value().is_learner);
  CHECK(!node->peer(NodeId(9)));
  CHECK(!Follower()->peer(NodeId(2)));
  node.tick(3);
  CHECK(node.peer(3).flow == Flow::kStreaming);
  CHECK(node.peer(3).match == Index(4));
  CHECK(node.peer(3).next == Index(5));
  CHECK(node.peer(3).silent_ticks == 3);
  node.step(From(3, 3).echo());
  CHECK(node.peer(3).silent_ticks == 0);
  node->step_down();
  node.elect();
  node.tick();
  CHECK(node.peer(3).flow == Flow::kProbing);
  CHECK(node.peer(3).match == Index(0));
  CHECK(node.peer(3).silent_ticks == kNoLimit);
}

// --- the window ---

TEST_CASE("raft: an append has at most 1 MiB of entries, or one larger entry") {
  const Entry half{.term = Term(3), .index = Index(5), .data = make_entry(std::string(kMiB / 2, 'x')).data};
  const size_t fits = kMiB / 2 - (encoded_size(half) - kMiB / 2);
  struct Row {
    std::string rule;
    Numbers sizes;
    std::string appends;
  };
  for (const Row& row : {
           Row{"at the limit", {fits, fits}, "[5..6]"},
           Row{"one byte more", {fits, fits + 1}, "[5]; [6]"},
           Row{"a larger entry", {1, kMiB + 1, 1}, "[5]; [6]; [7]"},
       }) {
    CAPTURE(row.rule);
    Leader node({.voters = {1, 2}});
    for (const uint64_t size : row.sizes) node.propose(std::string(size, 'x'));
    std::string appends;
    for (const Message& m : node.take()) add(appends, text(m.entries));
    CHECK(appends == row.appends);
    CHECK(node->take_save()->entries.size() == row.sizes.size());
  }
}

TEST_CASE("raft: a full window holds entries back until an acknowledgement") {
  struct Row {
    std::string rule;
    uint64_t bytes_max, appends;
  };
  for (const Row& row : {
           Row{"512 appends", kNoLimit, 512},
           Row{"the byte limit is reached", 30, 3},
           Row{"the append that crosses the byte limit still goes", 31, 4},
           Row{"one entry exceeds the byte limit", 1, 1},
       }) {
    CAPTURE(row.rule);
    Leader node({.voters = {1, 2}, .options = {.in_flight_bytes_max = row.bytes_max}});
    for (uint64_t i = 0; i <= row.appends; ++i) {
      node.propose("ten bytes.");
      CHECK(node.take().size() == (i < row.appends ? 1 : 0));
    }
    const uint64_t last = 4 + row.appends;
    CHECK(node.heartbeat_round(2) == std::format("to 2: append t3 after {}@3 [] commit 4", last));
    CHECK(node.step(From(2, 3).ack(5)) == std::format("to 2: append t3 after {}@3 [{}] commit 4", last, last + 1));
    node.propose();
    CHECK(node.sent() == kNothing);
  }
}

// --- probes and loss ---

TEST_CASE("raft: one probe is outstanding, and only a heartbeat response repeats it, once per tick") {
  NewLeader node({.voters = {1, 2}});
  node.propose();
  CHECK(node.sent() == kNothing);
  for (int i = 0; i < 2; ++i) {
    CHECK(node.heartbeat_round(2).starts_with("to 2: append t3 after 3@2"));
    CHECK(node.step(From(2, 3).echo()) == kNothing);
  }
}

TEST_CASE("raft: the probe after a rejection, from the log 1 1 3 3 3 6 6 6") {
  struct Row {
    std::string rule;
    EntryId hint;
    std::string probe;
  };
  for (const Row& row : {
           Row{"continues a shorter log at its end", at(4, 3), "4@3 [5..9]"},
           Row{"starts an empty log", at(0, 0), "0@0 [1..9]"},
           Row{"skips a term above the hint's", at(8, 4), "5@3 [6..9]"},
           Row{"skips several terms", at(7, 1), "2@1 [3..9]"},
           Row{"uses only the index if the term is unknown", at(6, 0), "6@6 [7..9]"},
       }) {
    CAPTURE(row.rule);
    NewLeader node({.term = 6, .log = {1, 1, 3, 3, 3, 6, 6, 6}});
    CHECK(node.step(From(2, 7).reject(8, row.hint)) == "to 2: append t7 after " + row.probe + " commit 1");
    CHECK(node.step(From(2, 7).reject(8, row.hint)) == kNothing);
    CHECK(node.events() == kNothing);
  }
}

TEST_CASE("raft: a response with only a term says nothing about the follower's log") {
  NewLeader node;
  CHECK(node.step(From(2, 3).ack(0)) == kNothing);
  CHECK(node.peer(2).flow == Flow::kProbing);
}

TEST_CASE("raft: stale responses cause no resending") {
  Leader node;
  node.propose();
  node.take();
  for (const Message& m : {From(2, 3).ack(2), From(2, 3).ack(4), From(2, 3).reject(3, at(1, 1))}) {
    CAPTURE(text(m));
    CHECK(node.step(m) == kNothing);
    CHECK(node.peer(2).match == Index(4));
    CHECK(node.peer(2).flow == Flow::kStreaming);
  }
  CHECK(node.events() == kNothing);
}

TEST_CASE("raft: a heartbeat response reveals a lost append, once per tick") {
  Leader node({.voters = {1, 2}});
  CHECK(node.heartbeat_round(2) == kNothing);
  node.propose();
  node.take();
  CHECK(node.heartbeat_round(2) == "to 2: append t3 after 5@3 [] commit 4");
  node->read("r");
  CHECK(node.step(From(2, 3).echo(node.take().at(0).context)) == kNothing);
  CHECK(node.step(From(2, 3).reject(5, at(4, 3))) == "to 2: append t3 after 4@3 [5] commit 4");
  node.propose();
  CHECK(node.sent() == kNothing);
  CHECK(node.step(From(2, 3).ack(5)) == "to 2: append t3 after 5@3 [6] commit 4");
}

TEST_CASE("raft: an unreachable follower gets at most one probe until it responds") {
  Leader node({.voters = {1, 2}});
  node.propose();
  node.take();
  size_t probes = 0;
  for (int i = 0; i < 5; ++i) {
    node->on_unreachable(NodeId(2));
    node.propose();
    node.tick();
    probes += node.sent(kApp).empty() ? 0 : 1;
  }
  CHECK(probes <= 1);
  CHECK(node.peer(2).flow == Flow::kProbing);
  CHECK(node.heartbeat_round(2) == "to 2: append t3 after 4@3 [5..10] commit 4");
}

TEST_CASE("raft: only a rejected probe at the acknowledged index shows lost entries") {
  Leader node({.voters = {1, 2}});
  node.propose();
  node.take();
  node.step(From(2, 3).reject(4, at(2, 2)));
  node.heartbeat_round(2);
  node.step(From(2, 3).reject(5, at(2, 2)));
  CHECK(node.events() == kNothing);
  CHECK(node.step(From(2, 3).reject(4, at(2, 2))) == "to 2: append t3 after 2@2 [3..5] commit 4");
  CHECK(node.events() == "2 lost entry 4");
  CHECK(node.peer(2).match <= Index(2));
  CHECK(node.committed() == 4);
}

TEST_CASE("raft: a leader sends entries again if the follower acknowledges only its commit index") {
  NewLeader node({.voters = {1, 2}});
  node.step(From(2, 3).reject(3, at(1, 1)));
  std::string out = node.step(From(2, 3).ack(2));
  if (out.empty()) {  // The leader may also leave this to loss detection.
    CHECK(node.heartbeat_round(2) == "to 2: append t3 after 4@3 [] commit 1");
    out = node.step(From(2, 3).reject(4, at(2, 2)));
  }
  CHECK(out == "to 2: append t3 after 2@2 [3..4] commit 1");
}

TEST_CASE("raft: transport reports about non-members, or to a follower, have no effect") {
  Leader node;
  node->on_unreachable(NodeId(9));
  node->on_snapshot_sent(NodeId(9), Index(4));
  CHECK(node.sent() == kNothing);
  node->step_down();
  node->on_unreachable(NodeId(2));
  node->on_snapshot_sent(NodeId(2), Index(4));
  CHECK(node.sent() == kNothing);
}

}  // namespace
}  // namespace raft::test
