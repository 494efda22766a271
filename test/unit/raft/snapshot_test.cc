// Receiving and sending snapshots (wire-and-disk 4.7 and 4.10), and sending from the archive instead.
#include "unit/raft/support.h"

namespace raft::test {
namespace {

// --- receiving ---

TEST_CASE("raft: snapshots that need no installation") {
  struct Row {
    std::string rule;
    Message in;
    uint64_t commit;
  };
  for (const Row& row : {
           Row{"one before the commit index", From(2, 2).snapshot(at(1, 1)), 2},
           Row{"one at the commit index", From(2, 2).snapshot(at(2, 2)), 2},
           Row{"one without this member", From(2, 2).snapshot(at(9, 2), members({2, 3})), 2},
           Row{"one whose last entry is in the log", From(2, 2).snapshot(at(3, 2)), 3},
       }) {
    CAPTURE(row.rule);
    Node node({.log = {1, 2, 2, 2}, .commit = 2});
    CHECK(node.step(row.in) == std::format("to 2: ack t2 {}", row.commit));
    CHECK(node.committed() == row.commit);
    CHECK(text(node->log()) == "1 2 2 2");
    CHECK(!node->has_unsaved());
  }
}

TEST_CASE("raft: a snapshot replaces log, commit and members at the end of its save") {
  for (const uint64_t index : {2, 9}) {  // in conflict with the log, and beyond it
    CAPTURE(index);
    Node node({.term = 3});
    const Log& log = node->log();
    const ConfState& state = node->members();
    CHECK(node.step(From(2, 3).snapshot(at(index, 3), members({4, 2}, {1}))) == kNothing);
    CHECK(node->has_unsaved());
    CHECK(node.begin_save() == std::format("t3 vote 0 commit {} [] snapshot", index));
    CHECK(node.sent() == kNothing);
    CHECK(text(log) == "1 2 2");
    CHECK(text(state) == "voters 1 2 3");
    CHECK(node.committed() == 1);
    node.end_save();
    CHECK(node.sent() == std::format("to 2: ack t3 {}", index));
    CHECK(log.last() == at(index, 3));
    CHECK(log.entry_count() == 0);
    CHECK(text(state) == "voters 2 4 learners 1");
    CHECK(node.events() == text(state));
    for (const Index each : {node->committed(), node->applied(), node->saved()}) CHECK(each == Index(index));
    CHECK(node->pending_snapshot() == nullptr);
  }
}

TEST_CASE("raft: a member with a pending snapshot") {
  struct Row {
    std::string rule;
    Message in;
    std::string out;
    uint64_t leader;
  };
  for (const Row& row : {
           Row{"ignores appends", From(2, 2).append(at(3, 2), {2}, 4), "", 2},
           Row{"ignores those of the next leader", From(3, 3).append(at(3, 2), {3}, 4), "", 3},
           Row{"ignores promises", From(2, 2).promise(3), "", 2},
           Row{"ignores snapshots", From(2, 2).snapshot(at(12, 2)), "", 2},
           Row{"answers heartbeats without committing", From(2, 2).heartbeat(3), "to 2: echo t2", 2},
           Row{"tolerates a commit beyond its log", From(2, 2).heartbeat(9), "to 2: echo t2", 2},
           Row{"saves and grants votes", From(3, 3).ask(kVote, at(9, 2)), "to 3: vote t3 granted", 0},
       }) {
    CAPTURE(row.rule);
    Node node;
    node.step(From(2, 2).heartbeat(2));  // The snapshot stays pending while entry 2 is not applied.
    node.step(From(2, 2).snapshot(at(9, 2)));
    node->forget_leader();
    CHECK(node.answer(row.in) == row.out);
    CHECK(node->leader().value() == row.leader);
    CHECK(node.committed() == 2);
    CHECK(text(node->log()) == "1 2 2");
    node.apply();
    node.save();
    CHECK(node->log().last() == at(9, 2));
    CHECK(node.sent() == (row.leader == 0 ? "" : std::format("to {}: ack t{} 9", row.leader, row.in.term.value())));
  }
}

TEST_CASE("raft: a snapshot is saved after all entries") {
  Node node;
  node.step(From(2, 2).append(at(3, 2), {2}));
  node.step(From(2, 2).snapshot(at(9, 2)));
  CHECK(node.begin_save() == "t2 vote 0 commit 1 [4]");
  node.end_save();
  CHECK(node.begin_save() == "t2 vote 0 commit 9 [] snapshot");
}

// --- sending ---

// Leads in term 3 with entries 4 to 7, of which 6 are applied. It has probed member 2 after entry 6.
struct CompactedLeader : NewLeader {
  explicit CompactedLeader(LogArchive* archive = nullptr)
      : NewLeader({.voters = {1, 2}, .log = {1, 2, 2, 2, 2, 2}, .commit = 6, .compacted = 3, .options = {.archive = archive}}) {
  }
};

TEST_CASE("raft: a follower gets a snapshot only if it needs compacted entries") {
  CHECK(CompactedLeader().step(From(2, 3).reject(6, at(3, 2))) == "to 2: append t3 after 3@2 [4..7] commit 6");
  CHECK(CompactedLeader().step(From(2, 3).reject(6, at(2, 2))) == "to 2: snapshot t3");
  CHECK(CompactedLeader().step(From(2, 3).reject(6, at(5, 1))) == "to 2: snapshot t3");
}

TEST_CASE("raft: a member under repair gets a snapshot, whatever it had acknowledged") {
  CompactedLeader node;
  node.replicate();
  node.propose();
  node.take();
  node.heartbeat_round(2);
  node.step(From(2, 3).reject(8, at(0, 0)));
  CHECK(node.step(From(2, 3).reject(7, at(0, 0))) == "to 2: snapshot t3");
}

TEST_CASE("raft: a leader ignores a rejection of index 0") {
  NewLeader node;
  node.step(From(2, 3).reject(3, at(0, 0)));
  CHECK(node.step(From(2, 3).reject(0, at(0, 0))) == kNothing);
}

TEST_CASE("raft: a silent follower gets no snapshot") {
  NewLeader node;
  node.step(From(3, 3).ack(4));
  node.apply();
  node->compact(Index(4));
  node->on_unreachable(NodeId(2));
  node.tick();
  CHECK(node.sent(kSnap) == kNothing);
  CHECK(node.step(From(2, 3).echo()) == "to 2: snapshot t3");
}

TEST_CASE("raft: a follower gets no appends during a snapshot") {
  CompactedLeader node;
  node.step(From(2, 3).reject(6, at(0, 0)));
  node.propose();
  node->on_unreachable(NodeId(2));
  CHECK(node.heartbeat_round(2) == kNothing);
  CHECK(node.step(From(2, 3).reject(6, at(0, 0))) == kNothing);
  CHECK(node.step(From(2, 3).ack(2)) == kNothing);
  CHECK(node.peer(2).flow == Flow::kSnapshot);
  const std::string rest = "to 2: append t3 after 6@2 [7..8] commit 6";
  SUBCASE("a delivered one is continued at the next heartbeat response") {
    node->on_snapshot_sent(NodeId(2), Index(6));
    CHECK(node.sent() == kNothing);
    CHECK(node.heartbeat_round(2) == rest);
    CHECK(node.peer(2).match == Index(2));
  }
  SUBCASE("a failed one is repeated at the next heartbeat response") {
    node->on_snapshot_sent(NodeId(2), Index(0));
    CHECK(node.sent() == kNothing);
    CHECK(node.heartbeat_round(2) == "to 2: snapshot t3");
  }
  SUBCASE("the acknowledgement may follow the report") {
    node->on_snapshot_sent(NodeId(2), Index(6));
    CHECK(node.step(From(2, 3).ack(6)) == rest);
  }
  SUBCASE("the acknowledgement may precede the report") {
    CHECK(node.step(From(2, 3).ack(6)) == rest);
    node->on_snapshot_sent(NodeId(2), Index(6));
    CHECK(node.sent() == kNothing);
    CHECK(node.peer(2).flow == Flow::kStreaming);
  }
  SUBCASE("any acknowledgement from which the log continues ends the wait") {
    CHECK(node.step(From(2, 3).ack(3)) == "to 2: append t3 after 3@2 [4..8] commit 6");
  }
}

TEST_CASE("raft: no empty append repeats the commit index of a delivered snapshot") {
  NewLeader node;
  node.step(From(3, 3).ack(4));
  node.apply();
  node->compact(Index(4));
  CHECK(node.heartbeat_round(2) == "to 2: snapshot t3");
  node->on_snapshot_sent(NodeId(2), Index(4));
  CHECK(node.step(From(2, 3).ack(4)) == kNothing);
}

// --- the archive ---

// Has entries 2 and 3 of a CompactedLeader.
struct FakeArchive : LogArchive {
  bool covers(NodeId follower, Term leader_term, Index prev) const override {
    CHECK(follower == NodeId(2));
    CHECK(leader_term == Term(3));
    return log.term(prev).has_value() && prev < log.last_index();
  }
  const Log* load(NodeId follower, Term leader_term, Index prev) override {
    CHECK(covers(follower, leader_term, prev));
    ++loads;
    return is_ready ? &log : nullptr;
  }

  Log log = log_of({2, 2}, at(1, 1));
  bool is_ready = true;
  int loads = 0;
};

TEST_CASE("raft: archived entries replace a snapshot, and are loaded only to be sent") {
  FakeArchive archive;
  CompactedLeader node(&archive);
  CHECK(node.step(From(2, 3).reject(6, at(1, 1))) == "to 2: append t3 after 1@1 [2..3] commit 6");
  node.propose();
  CHECK(node.sent() == kNothing);
  CHECK(node.step(From(2, 3).ack(3)) == "to 2: append t3 after 3@2 [4..8] commit 6");
  CHECK(archive.loads == 1);
}

TEST_CASE("raft: a leader asks again while the archive is being read") {
  FakeArchive archive;
  archive.is_ready = false;
  CompactedLeader node(&archive);
  CHECK(node.step(From(2, 3).reject(6, at(2, 2))) == kNothing);
  SUBCASE("and sends the entries in the next turn") {
    archive.is_ready = true;
    CHECK(node.sent() == "to 2: append t3 after 2@2 [3] commit 6");
  }
  SUBCASE("or a snapshot if they are gone") {
    archive.log.compact(Index(3));
    CHECK(node.sent() == "to 2: snapshot t3");
  }
}

TEST_CASE("raft: a follower behind the archive gets a snapshot") {
  FakeArchive archive;
  CHECK(CompactedLeader(&archive).step(From(2, 3).reject(6, at(0, 0))) == "to 2: snapshot t3");
  CHECK(archive.loads == 0);
}

}  // namespace
}  // namespace raft::test
