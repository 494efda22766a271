// Rules that a Raft implementation is known to have broken, and that no other test covers precisely. README.md lists the
// faults.
#include "unit/raft/support.h"

namespace raft::test {
namespace {

// --- elections ---

TEST_CASE("raft: a member with a high term and a short log does not block pre-votes") {
  Group group;
  group.start({.id = 1});
  group.start({.id = 2, .term = 14, .log = {1}});
  for (const uint64_t id : {2, 1, 1}) {
    group[id]->campaign();
    group.settle();
  }
  CHECK(group[1].state() == "leader t15");
  CHECK(group[2].committed() == 4);
}

TEST_CASE("raft: a pre-candidate no longer protects its previous leader") {
  Follower node;
  node->campaign();
  CHECK(node.step(From(3, 3).ask(kPreVote, at(3, 2)), kPreVoteResp) == "to 3: pre-vote t3 granted");
}

TEST_CASE("raft: a change of flow does not erase a response before the quorum check") {
  NewLeader node;
  node.step(From(2, 3).ack(4));
  node->on_unreachable(NodeId(2));
  node.tick(kElectionTicks);
  CHECK(node.state() == "leader t3");
}

TEST_CASE("raft: a member with a fully compacted log campaigns with its last entry") {
  Node node({.voters = {1, 2}, .commit = 3, .compacted = 3});
  node->campaign();
  CHECK(node.sent() == "to 2: pre-vote t3 last 3@2");
}

// --- replication ---

TEST_CASE("raft: a missing entry does not match term 0") {
  Follower node;
  CHECK(node.answer(From(2, 2).append(at(17, 0), {}, 17)).starts_with("to 2: reject t2 17"));
  CHECK(node.committed() == 1);
}

TEST_CASE("raft: a hint that falls into the compacted log has no term") {
  Node node({.term = 8, .log = {1, 6, 6, 7}, .commit = 3, .compacted = 3});
  CHECK(node.answer(From(2, 8).append(at(4, 5))) == "to 2: reject t8 4 hint 2@0");
}

TEST_CASE("raft: a throttled follower whose entries were compacted gets a snapshot, not an empty append") {
  Leader node({.options = {.in_flight_bytes_max = 1}});
  for (const uint64_t index : {5, 6, 7}) {
    node.answer(From(3).propose());
    node.step(From(3, 3).ack(index));
  }
  node.apply();
  node->compact(Index(7));
  SUBCASE("at a heartbeat response") { CHECK(node.heartbeat_round(2) == "to 2: snapshot t3"); }
  SUBCASE("at a rejection") { CHECK(node.step(From(2, 3).reject(5, at(4, 3))) == "to 2: snapshot t3"); }
}

TEST_CASE("raft: the whole window is free again after each loss") {
  Leader node({.voters = {1, 2}, .options = {.in_flight_bytes_max = 12}});
  for (int loss = 0; loss < 4; ++loss) {
    for (int append = 0; append < 4; ++append) {
      node.propose("four");
      CHECK(node.take().size() == (append < 3 ? 1 : 0));
    }
    node->on_unreachable(NodeId(2));
    node.replicate();
  }
}

TEST_CASE("raft: one acknowledgement releases all appends that fit into the window") {
  NewLeader node({.voters = {1, 2}});
  for (int i = 0; i < 3; ++i) node.propose(std::string(kMiB, 'x'));
  CHECK(node.sent() == kNothing);
  node->receive(From(2, 3).ack(4));
  CHECK(node.take().size() == 3);
}

TEST_CASE("raft: a late hint does not move a probe below the acknowledged index") {
  NewLeader node({.voters = {1, 2}});
  node.step(From(2, 3).ack(2));
  CHECK(node.step(From(2, 3).reject(3, at(0, 0))) == "to 2: append t3 after 2@2 [3..4] commit 1");
}

TEST_CASE("raft: a follower that has the whole log leaves probing without a new entry") {
  Leader node({.voters = {1, 2}});
  node->on_unreachable(NodeId(2));
  node.take();
  CHECK(node.heartbeat_round(2) == "to 2: append t3 after 4@3 [] commit 4");
  node.step(From(2, 3).ack(4));
  CHECK(node.peer(2).flow == Flow::kStreaming);
}

TEST_CASE("raft: a replaced membership change adds no unapplied bytes") {
  NewLeader node;
  CHECK(node.propose(change(kAddLearnerNode, 7)));
  CHECK(node->unapplied_bytes() == 0);
}

TEST_CASE("raft: a repeated addition keeps the follower's position, and makes way for the next change") {
  Leader node;
  node.propose(change(kAddNode, 3));
  node.replicate();
  node.apply();
  CHECK(node.peer(3).match == Index(5));
  CHECK(!node->awaits_change());
}

// --- saves and snapshots ---

TEST_CASE("raft: an entry that is replaced and restored during its save is saved again") {
  Follower node({.voters = {1, 2, 3, 4, 5}});
  node.step(From(2, 2).append(at(3, 2), {2}));
  node.begin_save();
  node.step(From(3, 5).append(at(3, 2), {5}));
  SUBCASE("if the replacement is never written") {}
  SUBCASE("if the replacement is being written") {
    node.end_save();
    node.begin_save();
  }
  node.step(From(4, 8).append(at(3, 2), {2}));
  node.end_save();
  CHECK(node->saved() == Index(3));
  node.save();
  CHECK(node.disk.log.last() == at(4, 2));
  CHECK(node.sent() == "to 4: ack t8 4");
}

TEST_CASE("raft: a sole voter commits no entry before it is saved") {
  Leader node({.voters = {1}});
  node.propose();
  node.begin_save();
  node.propose();
  node.take();
  CHECK(node.committed() == 4);
  node.end_save();
  CHECK(node.committed() == 5);
}

TEST_CASE("raft: an older membership change is applied before a snapshot, not on top of it") {
  Follower node;
  Message append = From(2, 2).append(at(3, 2), {2}, 4);
  append.entries[0].type = EntryType::kConfChange;
  append.entries[0].data = make_entry(change(kRemoveNode, 3)).data;
  node.answer(append);
  node.answer(From(2, 2).snapshot(at(30, 2), members({1, 2, 7})));
  node.apply();
  node.save();
  CHECK(node.events() == "voters 1 2; voters 1 2 7");
}

TEST_CASE("raft: a joining member takes a snapshot in which it is a learner") {
  Node node({.voters = {}, .term = 0, .log = {}, .commit = 0});
  CHECK(node.answer(From(7, 5).snapshot(at(30, 4), members({7}, {1}))) == "to 7: ack t5 30");
  CHECK(text(node->members()) == "voters 7 learners 1");
}

// --- reads ---

TEST_CASE("raft: a late heartbeat response confirms no read that precedes a repeated request") {
  Leader node;
  node->read("repeated");
  const std::string context = node.take().at(0).context;
  node.step(From(2, 3).echo(context));
  CHECK(node.reads() == "repeated at 4");
  node->read("newer");
  node->read("repeated");
  node.take();
  node.step(From(3, 3).echo(context));
  CHECK(node.reads() == kNothing);
}

TEST_CASE("raft: the next tick repeats a read round that was lost") {
  Leader node;
  node->read("r");
  node.take();
  node.tick();
  node.step(From(2, 3).echo(node.take().at(0).context));
  CHECK(node.reads() == "r at 4");
}

TEST_CASE("raft: a removed leader confirms its reads with the last voter") {
  Leader node({.voters = {1, 2}});
  node.propose(change(kRemoveNode, 1));
  node.replicate();
  node.apply();
  node->read("r");
  const std::string context = node.take().at(0).context;
  CHECK(node.reads() == kNothing);
  node.step(From(2, 3).echo(context));
  CHECK(node.reads() == "r at 5");
}

TEST_CASE("raft: entries that were probed during an install reach the follower without a gap") {
  NewLeader leader;
  Node follower({.id = 2, .log = {1}});
  leader.step(From(3, 3).ack(4));
  leader.apply();
  leader->compact(Index(4));
  REQUIRE(leader.heartbeat_round(2) == "to 2: snapshot t3");
  Message snapshot = From(1, 3).snapshot(at(4, 3));
  snapshot.to = NodeId(2);
  follower.step(snapshot);
  leader->on_snapshot_sent(NodeId(2), Index(4));
  for (int i = 0; i < 20; ++i) leader.propose(std::string(kMiB, 'x'));
  int rejected = 0;
  const auto exchange = [&] {
    for (const Message& m : leader.take()) follower->receive(m);
    for (const Message& m : follower.take()) {
      rejected += m.reject ? 1 : 0;
      leader->receive(m);
    }
  };
  leader.tick();
  exchange();
  exchange();
  follower.save();
  exchange();
  exchange();
  CHECK(rejected == 0);
  CHECK(follower->log().last_index() == leader->log().last_index());
}

TEST_CASE("raft: a lost timeout-now is repeated") {
  Leader node;
  node->transfer_leader(NodeId(2));
  node.take();
  CHECK(node.sent(kTimeoutNow) == kNothing);
  node.tick();
  CHECK(node.sent(kTimeoutNow) == "to 2: timeout-now t3");
}

TEST_CASE("raft: a vote leaves after a slow save") {
  Node node;
  node.step(From(2, 3).ask(kVote, at(3, 2)));
  node.begin_save();
  node.tick(2 * kElectionTicks - 1);
  node.end_save();
  CHECK(node.sent(kVoteResp) == "to 2: vote t3 granted");
}

TEST_CASE("raft: late rejections do not reset an idle follower") {
  Leader node;
  node->compact(Index(3));
  node.step(From(2, 3).reject(4, at(2, 2)));
  CHECK(node.step(From(2, 3).reject(4, at(2, 2))) == kNothing);
  CHECK(node.events() == kNothing);
}

}  // namespace
}  // namespace raft::test
