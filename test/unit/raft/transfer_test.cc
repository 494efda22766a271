// Leadership transfer (wire-and-disk 4.11).
#include "unit/raft/support.h"

namespace raft::test {
namespace {

TEST_CASE("raft: a request for a transfer") {
  struct Row {
    std::string rule;
    Message in;
    bool starts;
  };
  for (const Row& row : {
           Row{"needs no term", From(2).transfer(), true},
           Row{"may have the term", From(2, 3).transfer(), true},
           Row{"is dropped with an earlier term", From(2, 2).transfer(), false},
           Row{"is dropped for the leader", From(1).transfer(), false},
           Row{"is dropped for a learner", From(4).transfer(), false},
           Row{"is dropped for a non-member", From(9).transfer(), false},
       }) {
    CAPTURE(row.rule);
    Leader node({.learners = {4}});
    CHECK(node.step(row.in) == (row.starts ? "to 2: timeout-now t3" : ""));
    CHECK(node->transferee() == (row.starts ? NodeId(2) : kNoNode));
    CHECK(node.propose() != row.starts);
  }
}

TEST_CASE("raft: a transfer drops forwarded proposals, and waits until the successor has the whole log") {
  Leader node;
  node.propose();
  node.propose();
  node->transfer_leader(NodeId(2));
  for (const Message& m : {From(3).propose(), From(3, 3).ack(6), From(2, 3).ack(5)})
    CHECK(node.answer(m, kTimeoutNow) == kNothing);
  CHECK(node.step(From(2, 3).ack(6), kTimeoutNow) == "to 2: timeout-now t3");
  CHECK(node.sent() == kNothing);
}

TEST_CASE("raft: a transfer ends") {
  Leader node;
  node.propose(change(kRemoveNode, 2));
  node.replicate();
  node.tick(3);  // The transfer's timeout does not coincide with the quorum check.
  node->transfer_leader(NodeId(2));
  for (uint32_t i = 1; i < kElectionTicks; ++i) node.heartbeat_round(3);
  CHECK(node->transferee() == NodeId(2));
  SUBCASE("after one election timeout") { node.tick(); }
  SUBCASE("no later for a repeated request") {
    node->transfer_leader(NodeId(2));
    node.tick();
  }
  SUBCASE("one election timeout after a request for another voter") {
    CHECK(node.step(From(3).transfer()) == "to 3: timeout-now t3");
    node.tick(kElectionTicks - 1);
    CHECK(node->transferee() == NodeId(3));
    node.tick();
  }
  SUBCASE("at a request for the leader") { node->transfer_leader(NodeId(1)); }
  SUBCASE("when the successor is removed") { node.apply(); }
  SUBCASE("with the term") { node.step(From(2, 4).heartbeat()); }
  CHECK(node->transferee() == kNoNode);
  CHECK(node.propose());
}

TEST_CASE("raft: a follower asks its leader for a transfer") {
  Follower node;
  node->transfer_leader(NodeId(3));
  CHECK(node.sent() == "to 2: transfer to 3");
  CHECK(node->transferee() == kNoNode);
}

TEST_CASE("raft: the successor campaigns at once, without pre-votes") {
  Follower node({.voters = {1, 2}});
  CHECK(node.answer(From(2, 2).timeout_now()) == "to 2: vote t3 last 3@2 CampaignTransfer");
  CHECK(node.events() == "election after t2; candidate t3");
  node->campaign();
  CHECK(node.sent() == "to 2: pre-vote t4 last 3@2");
  CHECK(node.answer(From(2, 4).grant(kPreVoteResp)) == "to 2: vote t4 last 3@2");
}

}  // namespace
}  // namespace raft::test
