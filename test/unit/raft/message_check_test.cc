// Messages that are dropped without a look at the state (wire-and-disk 4.1).
#include "unit/raft/support.h"

namespace raft::test {
namespace {

TEST_CASE("raft: a message needs a sender; unless followers forward it, also a term and another receiver") {
  const From peer(2, 5);
  for (const Message& good :
       {peer.ask(kPreVote, at(3, 2)), peer.ask(kVote, at(3, 2)), peer.grant(kPreVoteResp), peer.deny(kVoteResp),
        peer.heartbeat(), peer.echo(), peer.append(at(0, 0)), peer.ack(0), peer.snapshot(at(9, 5)), peer.read_at("r", 1),
        peer.timeout_now(), peer.promise(1), peer.transfer(), From(2).propose(), From(2).read("r")}) {
    CAPTURE(text(good));
    const bool forwarded = good.type == kProp || good.type == kReadIndex || good.type == kTransferLeader;
    CHECK(is_well_formed(good));
    CHECK(!is_well_formed(From(0, good.term.value()).send(good)));
    CHECK(is_well_formed(From(1, good.term.value()).send(good)) == forwarded);
    CHECK(is_well_formed(From(2, 0).send(good)) == forwarded);
  }
}

TEST_CASE("raft: other message types are malformed") {
  for (const int type : {-1, 0, 1, 10, 11, 12, 19, 99, 101}) {
    CAPTURE(type);
    CHECK(!is_well_formed(From(2, 5).send({.type = static_cast<MessageType>(type)})));
  }
}

TEST_CASE("raft: terms and indexes go up to 2^62") {
  constexpr uint64_t kMax = uint64_t{1} << 62;
  const From peer(2, 5);
  for (const uint64_t n : {kMax, kMax + 1}) {
    for (const Message& m : {From(2, n).heartbeat(), peer.heartbeat(n), peer.ack(n), peer.reject(kMax, at(n, 1)),
                             From(2, kMax).ask(kVote, at(1, n)), peer.append(at(n - 1, 5), {5}), peer.snapshot(at(n, 5))}) {
      CAPTURE(text(m));
      CHECK(is_well_formed(m) == (n == kMax));
    }
  }
}

TEST_CASE("raft: a malformed message has no effect") {
  const From peer(2, 5);
  const auto append_of = [&](const std::vector<Entry>& entries) { return peer.send({.type = kApp, .entries = entries}); };
  const Entry first{.term = Term(1), .index = Index(1)};
  const Entry third{.term = Term(1), .index = Index(3)};
  const Entry unknown{static_cast<EntryType>(3), Term(1), Index(1)};
  const std::vector<NodeId> one = {NodeId(1)};
  struct Row {
    std::string rule;
    Message in;
  };
  for (const Row& row : {
           Row{"a proposal without entries", From(3).send({.type = kProp})},
           Row{"a read without its entry", From(3).send({.type = kReadIndex})},
           Row{"a read response without its entry", peer.send({.type = kReadIndexResp})},
           Row{"a proposed entry of unknown type", From(3).send({.type = kProp, .entries = {unknown}})},
           Row{"an appended entry of unknown type", append_of({unknown})},
           Row{"a gap before the entries", append_of({third})},
           Row{"a gap between the entries", append_of({first, third})},
           Row{"a repeated index", append_of({first, first})},
           Row{"a term that falls at the first entry", peer.append(at(3, 2), {1})},
           Row{"a term that falls later", peer.append(at(3, 2), {4, 3})},
           Row{"an entry above the sender's term", peer.append(at(3, 2), {6})},
           Row{"a previous entry above the sender's term", peer.append(at(3, 6))},
           Row{"no snapshot", peer.send({.type = kSnap})},
           Row{"an empty snapshot", peer.snapshot(at(0, 0))},
           Row{"a snapshot above the sender's term", peer.snapshot(at(9, 6))},
           Row{"a snapshot without voters", peer.snapshot(at(9, 5), members({}, {1}))},
           Row{"a snapshot with member 0", peer.snapshot(at(9, 5), members({0, 1}))},
           Row{"a snapshot with a repeated voter", peer.snapshot(at(9, 5), members({1, 2, 1}))},
           Row{"a snapshot with a voter that is a learner", peer.snapshot(at(9, 5), members({1, 2}, {2}))},
           Row{"a snapshot with outgoing voters", peer.snapshot(at(9, 5), {.voters = one, .voters_outgoing = one})},
           Row{"a snapshot with future learners", peer.snapshot(at(9, 5), {.voters = one, .learners_next = {NodeId(2)}})},
           Row{"a snapshot that would leave a joint membership", peer.snapshot(at(9, 5), {.voters = one, .auto_leave = true})},
       }) {
    CAPTURE(row.rule);
    CHECK(!is_well_formed(row.in));
    Follower node;
    CHECK(node.answer(row.in) == kNothing);
    CHECK(node.state() == "follower t2");
  }
}

TEST_CASE("raft: a message for another member has no effect") {
  Node node({.id = 3});
  CHECK(node.answer(From(2, 5).heartbeat()) == kNothing);
  CHECK(node.state() == "follower t2");
}

}  // namespace
}  // namespace raft::test
