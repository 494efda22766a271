// Terms, votes, campaigns and the quorum check (wire-and-disk 4.2 to 4.4).
#include "unit/raft/support.h"

namespace raft::test {
namespace {

// Returns 0 if no campaign starts within ten election timeouts.
uint32_t ticks_until_campaign(Node& node) {
  for (uint32_t ticks = 1; ticks <= 10 * kElectionTicks; ++ticks) {
    node.tick();
    if (node.events().find("election") != std::string::npos) return ticks;
  }
  return 0;
}

// --- terms ---

TEST_CASE("raft: a higher term makes a leader a follower without a vote") {
  const From peer(2, 7);
  for (const Message& m : {peer.heartbeat(), peer.append(at(4, 3)), peer.snapshot(at(4, 3)), peer.ack(0), peer.echo(),
                           peer.deny(kVoteResp), peer.deny(kPreVoteResp)}) {
    CAPTURE(text(m));
    Leader node;
    node.propose(change(kAddNode, 4));
    node.answer(m);
    CHECK(node.events() == "follower t7");
    CHECK(node.disk.state == HardState{Term(7), kNoNode, Index(4)});
    CHECK(node->leader() == (m.type == kHeartbeat || m.type == kApp || m.type == kSnap ? NodeId(2) : kNoNode));
    CHECK(node->peers().empty());
    CHECK(!node->awaits_change());
    CHECK(node->unapplied_bytes() == 0);
  }
}

TEST_CASE("raft: a member whose vote is unsaved answers neither pre-votes nor older terms") {
  Node node;
  SUBCASE("as a voter") { node.step(From(2, 3).ask(kVote, at(3, 2))); }
  SUBCASE("as the successor in a transfer") { node.step(From(2, 2).timeout_now()); }
  const Message pre_vote = From(3, 4).ask(kPreVote, at(3, 2)), heartbeat = From(2, 2).heartbeat();
  CHECK(node.step(pre_vote) == "");
  CHECK(node.step(heartbeat) == "");
  node.save();
  node.take();
  CHECK(node.step(pre_vote) == "to 3: pre-vote t4 granted");
  CHECK(node.step(heartbeat) == "to 2: ack t3 0");
}

TEST_CASE("raft: a late vote counts only in an unbroken campaign") {
  Node node;
  node->campaign();
  node.answer(From(2, 3).grant(kPreVoteResp));
  REQUIRE(node.state() == "candidate t3");
  std::string expected = "pre-candidate t3";
  SUBCASE("after one timeout") { expected = "leader t3"; }
  SUBCASE("after two") {
    node->campaign();
    expected = "leader t3";
  }
  SUBCASE("not after it has led that term") {
    node.answer(From(3, 3).grant(kVoteResp));
    node->step_down();
  }
  SUBCASE("not after a restart, before which it may have led") { node.restart(); }
  node->campaign();
  REQUIRE(node.state() == "pre-candidate t3");
  node.step(From(2, 3).grant(kVoteResp));
  CHECK(node.state() == expected);
}

TEST_CASE("raft: messages that change neither term nor vote") {
  const From stale(3, 1);
  struct Row {
    std::string rule;
    Message in;
    std::string out;
  };
  for (const Row& row : {
           Row{"a stale append learns the term", stale.append(at(1, 1), {1}, 2), "to 3: ack t2 0"},
           Row{"a stale heartbeat learns the term", stale.heartbeat(3), "to 3: ack t2 0"},
           Row{"a stale pre-vote is rejected", stale.ask(kPreVote, at(0, 0)), "to 3: pre-vote t2 denied"},
           Row{"a stale vote request is dropped", stale.ask(kVote, at(9, 1)), ""},
           Row{"a stale snapshot is dropped", stale.snapshot(at(9, 1)), ""},
           Row{"a stale transfer is dropped", stale.timeout_now(), ""},
           Row{"a pre-vote is granted without the disk", From(3, 7).ask(kPreVote, at(3, 2)), "to 3: pre-vote t7 granted"},
           Row{"a granted pre-vote names an unused term", From(3, 7).grant(kPreVoteResp), ""},
           Row{"a non-member's response does not count", From(9, 7).ack(0), ""},
       }) {
    CAPTURE(row.rule);
    Node node;
    CHECK(node.step(row.in) == row.out);
    CHECK(node->hard_state() == node.disk.state);
    CHECK(node->leader() == kNoNode);
    CHECK(!node->has_unsaved());
  }
}

// --- voting ---

TEST_CASE("raft: votes and pre-votes of a member in term 4 whose log ends at 3@2") {
  struct Row {
    std::string rule;
    uint64_t voted, term;
    EntryId last;
    bool granted;
  };
  for (const Row& row : {
           Row{"an equal log", 0, 5, at(3, 2), true},
           Row{"a longer log", 0, 5, at(4, 2), true},
           Row{"a shorter log", 0, 5, at(2, 2), false},
           Row{"a shorter log of a later term", 0, 5, at(2, 3), true},
           Row{"a longer log of an earlier term", 0, 5, at(9, 1), false},
           Row{"no vote in this term yet", 0, 4, at(3, 2), true},
           Row{"the same candidate again", 3, 4, at(3, 2), true},
           Row{"a second candidate in this term", 2, 4, at(3, 2), false},
           Row{"a second candidate in the next term", 2, 5, at(3, 2), true},
       }) {
    CAPTURE(row.rule);
    Node node({.term = 4, .vote = row.voted});
    const From candidate(3, row.term);
    const char* verdict = row.granted ? "granted" : "denied";
    CHECK(node.step(candidate.ask(kPreVote, row.last)) ==
          std::format("to 3: pre-vote t{} {}", row.granted ? row.term : 4, verdict));
    CHECK(!node->has_unsaved());
    CHECK(node.answer(candidate.ask(kVote, row.last)) == std::format("to 3: vote t{} {}", row.term, verdict));
    CHECK((node.disk.state.vote == NodeId(3)) == row.granted);
  }
}

TEST_CASE("raft: members that vote like any other") {
  struct Row {
    std::string rule;
    Setup setup;
  };
  for (const Row& row : {
           Row{"a learner", {.voters = {2, 3}, .learners = {1}}},
           Row{"one that does not know the candidate", {.voters = {1, 2}}},
           Row{"one that joins", {.voters = {}, .term = 0, .log = {}, .commit = 0}},
           Row{"one without --pre-vote", {.options = {.pre_vote = false}}},
       }) {
    CAPTURE(row.rule);
    Node node(row.setup);
    CHECK(node.step(From(3, 3).ask(kPreVote, at(3, 2))) == "to 3: pre-vote t3 granted");
    CHECK(node.answer(From(3, 3).ask(kVote, at(3, 2))) == "to 3: vote t3 granted");
  }
}

TEST_CASE("raft: a member without a term rejects with the request's term") {
  Node node({.term = 0, .log = {0}, .commit = 0});
  CHECK(node.step(From(3, 5).ask(kPreVote, at(0, 0))) == "to 3: pre-vote t5 denied");
}

TEST_CASE("raft: a member grants no vote in a term whose leader it knows") {
  CHECK(Follower().answer(From(3, 2).ask(kVote, at(3, 2))) == "to 3: vote t2 denied");
  CHECK(Follower().answer(From(3, 2).ask(kPreVote, at(3, 2))) == "to 3: pre-vote t2 denied");
}

TEST_CASE("raft: a leader ignores candidates, except after a transfer") {
  Leader node;
  for (const MessageType type : {kPreVote, kVote}) CHECK(node.answer(From(3, 4).ask(type, at(4, 3))) == kNothing);
  CHECK(node.state() == "leader t3");
  CHECK(node.answer(From(3, 4).ask(kVote, at(4, 3), "CampaignTransfer")) == "to 3: vote t4 granted");
}

TEST_CASE("raft: a follower that hears its leader ignores candidates") {
  Follower node({.voters = {2, 3}, .learners = {1}});  // A learner, so that it starts no campaign of its own.
  node.tick(kElectionTicks - 1);
  for (const MessageType type : {kPreVote, kVote}) CHECK(node.answer(From(3, 3).ask(type, at(3, 2))) == kNothing);
  CHECK(node.state() == "follower t2");
  std::string context;
  SUBCASE("for one election timeout") { node.tick(); }
  SUBCASE("until it forgets the leader") { node->forget_leader(); }
  SUBCASE("except after a transfer") { context = "CampaignTransfer"; }
  CHECK(node.answer(From(3, 3).ask(kVote, at(3, 2), context)) == "to 3: vote t3 granted");
}

// --- campaigns ---

TEST_CASE("raft: the seed picks a wait of one to two election timeouts") {
  std::set<uint32_t> waits;
  for (uint64_t seed = 0; seed < 100; ++seed) {
    Node node({.options = {.seed = seed}});
    const uint32_t wait = ticks_until_campaign(node);
    waits.insert({wait, ticks_until_campaign(node)});
    node.restart();
    CHECK(ticks_until_campaign(node) == wait);
  }
  CHECK(*waits.begin() >= kElectionTicks);
  CHECK(*waits.rbegin() <= 2 * kElectionTicks);
  CHECK(waits.size() >= kElectionTicks);
}

TEST_CASE("raft: only a leader or a granted vote postpones a campaign") {
  struct Row {
    std::string rule;
    Message in;
    bool postpones;
  };
  for (const Row& row : {
           Row{"a heartbeat", From(2, 2).heartbeat(), true},
           Row{"a rejected append", From(2, 2).append(at(9, 2)), true},
           Row{"a snapshot", From(2, 2).snapshot(at(1, 1)), true},
           Row{"a granted vote", From(2, 3).ask(kVote, at(3, 2)), true},
           Row{"a denied vote", From(2, 3).ask(kVote, at(1, 1)), false},
           Row{"a granted pre-vote", From(2, 3).ask(kPreVote, at(3, 2)), false},
           Row{"a stale heartbeat", From(2, 1).heartbeat(), false},
       }) {
    CAPTURE(row.rule);
    Node node;
    for (int i = 0; i < 3; ++i) {
      node.answer(row.in);
      node.tick(kElectionTicks - 1);
    }
    CHECK((node->role() == Role::kFollower) == row.postpones);
  }
}

TEST_CASE("raft: a campaign asks the voters for pre-votes, saves its vote, asks for votes and appends an empty entry") {
  Node node({.voters = {1, 2}, .learners = {3}});
  node->campaign();
  CHECK(node.sent() == "to 2: pre-vote t3 last 3@2");
  CHECK(!node->has_unsaved());
  CHECK(node.step(From(2, 3).grant(kPreVoteResp)) == kNothing);
  CHECK(node.begin_save() == "t3 vote 1 commit 1 []");
  CHECK(node.sent() == kNothing);
  node.end_save();
  CHECK(node.sent() == "to 2: vote t3 last 3@2");
  CHECK(node.step(From(2, 3).grant(kVoteResp)) ==
        "to 2: append t3 after 3@2 [4] commit 1; to 3: append t3 after 3@2 [4] commit 1");
  CHECK(node.events() == "election after t2; pre-candidate t2; candidate t3; leader t3");
  CHECK(node->log().at(Index(4)) == Entry{.term = Term(3), .index = Index(4)});
}

TEST_CASE("raft: a sole voter leads as soon as its vote is saved") {
  Node node({.voters = {1}});
  node->campaign();
  node.begin_save();
  CHECK(node.state() == "candidate t3");
  node.end_save();
  CHECK(node.state() == "leader t3");
}

TEST_CASE("raft: the count of votes and pre-votes among four voters") {
  enum Outcome { kOpen, kWon, kLost };
  struct Row {
    std::string rule;
    Numbers denials, grants;
    Outcome outcome;
  };
  for (const Row& row : {
           Row{"half does not win", {}, {2}, kOpen},
           Row{"a majority wins", {4}, {2, 3}, kWon},
           Row{"half blocks", {2, 3}, {}, kLost},
           Row{"repeated responses count once", {3, 3}, {2, 2}, kOpen},
           Row{"grants of learners and non-members do not count", {}, {2, 5, 9}, kOpen},
           Row{"denials of learners and non-members do not count", {2, 5, 9}, {}, kOpen},
       }) {
    CAPTURE(row.rule);
    for (const bool pre_vote : {false, true}) {
      Node node({.voters = {1, 2, 3, 4}, .learners = {5}, .options = {.pre_vote = pre_vote}});
      node->campaign();
      node.save();
      const MessageType type = pre_vote ? kPreVoteResp : kVoteResp;
      for (const uint64_t id : row.denials) node.step(From(id, node->term().value()).deny(type));
      for (const uint64_t id : row.grants) node.step(From(id, 3).grant(type));
      const char* after_pre_votes[] = {"pre-candidate t2", "candidate t3", "follower t2"};
      const char* after_votes[] = {"candidate t3", "leader t3", "follower t3"};
      CHECK(node.state() == (pre_vote ? after_pre_votes : after_votes)[row.outcome]);
    }
  }
}

TEST_CASE("raft: grants of another round do not count") {
  Node node({.voters = {1, 2, 3, 4, 5}});
  node->campaign();
  for (const uint64_t id : {2, 3, 4, 5}) node.answer(From(id, 3).grant(kPreVoteResp));
  node.answer(From(4, 3).grant(kVoteResp));
  CHECK(node.events() == "election after t2; pre-candidate t2; candidate t3");
  node->campaign();
  node.answer(From(2, 4).grant(kPreVoteResp));
  node.answer(From(3, 3).grant(kPreVoteResp));
  node.answer(From(4, 3).grant(kVoteResp));  // Two votes and two pre-votes are no quorum of either.
  CHECK(node.events() == "election after t3; pre-candidate t3");
  node->campaign();
  CHECK(node.events() == "election after t3; pre-candidate t3");
}

TEST_CASE("raft: a candidate follows the leader of its term, and keeps its vote") {
  for (const bool pre_vote : {false, true}) {
    Node node({.vote = 1, .options = {.pre_vote = pre_vote}});
    node->campaign();
    node.answer(From(2, node->term().value()).heartbeat());
    CHECK(node->role() == Role::kFollower);
    CHECK(node->leader() == NodeId(2));
    CHECK(node.disk.state.vote == NodeId(1));
  }
}

TEST_CASE("raft: what prevents a campaign") {
  const auto change_with_commit = [](uint64_t commit) {
    Message m = From(2, 2).append(at(3, 2), {2, 2}, commit);
    m.entries[0].type = EntryType::kConfChange;
    return m;
  };
  struct Row {
    std::string rule;
    Setup setup;
    Message in;
    bool campaigns;
  };
  for (const Row& row : {
           Row{"being a learner", {.voters = {2}, .learners = {1}}, From(2, 2).heartbeat(), false},
           Row{"being no member", {.voters = {2, 3}}, From(2, 2).heartbeat(), false},
           Row{"a pending snapshot", {}, From(2, 2).snapshot(at(9, 2)), false},
           Row{"a committed change that is not applied", {}, change_with_commit(4), false},
           Row{"but not an uncommitted change, or unapplied normal entries", {}, change_with_commit(3), true},
       }) {
    CAPTURE(row.rule);
    Node node(row.setup);
    node.step(row.in);
    node.step(From(2, 2).timeout_now());
    CHECK(node.events().empty() != row.campaigns);
    node->campaign();
    CHECK(node.events().empty() != row.campaigns);
    if (row.campaigns) node.save();  // The timer waits for the vote of the first campaign.
    CHECK((ticks_until_campaign(node) != 0) == row.campaigns);
  }
}

// --- the end of leadership ---

TEST_CASE("raft: a leader neither campaigns nor forgets itself") {
  Leader node;
  node->campaign();
  node->forget_leader();
  CHECK(node.events() == kNothing);
  CHECK(node->leader() == NodeId(1));
}

TEST_CASE("raft: a leader that steps down starts no campaign") {
  Leader node;
  node->step_down();
  CHECK(node.events() == "follower t3");
  CHECK(node->leader() == kNoNode);
  uint32_t timeouts_min = 1;
  uint32_t timeouts_max = 2;
  SUBCASE("for six election timeouts") {
    timeouts_min = 6;
    timeouts_max = 8;
  }
  SUBCASE("until it hears a leader") { node.answer(From(2, 4).heartbeat()); }
  const uint32_t wait = ticks_until_campaign(node);
  CHECK(wait >= timeouts_min * kElectionTicks);
  CHECK(wait <= timeouts_max * kElectionTicks);
}

TEST_CASE("raft: responses that satisfy the quorum check") {
  struct Row {
    std::string rule;
    Message in;
    bool stays;
  };
  for (const Row& row : {
           Row{"a heartbeat response", From(2, 3).echo(), true},
           Row{"an acknowledgement", From(2, 3).ack(4), true},
           Row{"a rejection", From(2, 3).reject(3, at(1, 1)), true},
           Row{"not a learner's", From(4, 3).echo(), false},
           Row{"not a non-member's", From(9, 3).echo(), false},
           Row{"not one of an earlier term", From(2, 2).echo(), false},
           Row{"not one with an unknown context", From(2, 3).echo("unknown!"), false},
           Row{"not one beyond the log", From(2, 3).ack(5), false},
           Row{"not a proposal", From(2).propose(), false},
       }) {
    CAPTURE(row.rule);
    NewLeader node({.learners = {4}});
    node.step(row.in);
    node.tick((row.stays ? 2 : 1) * kElectionTicks - 1);
    CHECK(node.events() == kNothing);
    node.tick();
    CHECK(node.events() == "quorum lost; follower t3");
  }
}

TEST_CASE("raft: a new voter has until the quorum check after next") {
  Leader node({.voters = {1}});
  node.tick(3 * kElectionTicks - 1);
  node.propose(change(kAddNode, 2));
  node.save();
  node.apply();
  node.tick(kElectionTicks);
  CHECK(node.state() == "leader t3");
  node.tick();
  CHECK(node.state() == "follower t3");
}

}  // namespace
}  // namespace raft::test
