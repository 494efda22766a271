#include "member/replication/peer_messages.h"

#include <doctest/doctest.h>

namespace {

struct MessageFields {
  raft::MessageType type;
  uint64_t from, term, index;
  bool operator==(const MessageFields&) const = default;
};

}  // namespace

constexpr size_t kEarlyBytesMax = 1u << 20;

TEST_CASE("messages: the appends of a batch are sorted; other messages keep their positions") {
  constexpr auto kApp = raft::MessageType::kApp, kBeat = raft::MessageType::kHeartbeat;
  std::vector<raft::Message> messages;
  for (const MessageFields& fields :
       {MessageFields{kApp, 2, 5, 12}, MessageFields{kBeat, 2, 5, 0}, MessageFields{kApp, 2, 5, 11},
        MessageFields{kApp, 2, 5, 10}, MessageFields{kBeat, 3, 4, 0}, MessageFields{kApp, 2, 4, 30}}) {
    raft::Message& m = messages.emplace_back();
    m.type = fields.type;
    m.from = base::NodeId(fields.from);
    m.term = base::Term(fields.term);
    m.index = base::Index(fields.index);
  }
  member::put_appends_in_order(messages);
  std::vector<MessageFields> order;
  for (const raft::Message& m : messages) order.push_back({m.type, m.from.value(), m.term.value(), m.index.value()});
  CHECK(order ==
        std::vector<MessageFields>{
            {kApp, 2, 4, 30}, {kBeat, 2, 5, 0}, {kApp, 2, 5, 10}, {kApp, 2, 5, 11}, {kBeat, 3, 4, 0}, {kApp, 2, 5, 12}});
}

TEST_CASE("messages: an append waits for its predecessors") {
  member::EarlyAppends early(kEarlyBytesMax);
  for (const uint64_t index : {12, 10, 11}) {
    raft::Message append;
    append.type = raft::MessageType::kApp;
    append.index = base::Index(index);
    early.hold(std::move(append));
  }
  CHECK_FALSE(early.take(base::Index(9)));
  CHECK(early.take(base::Index(10))->index == base::Index(10));
  CHECK_FALSE(early.take(base::Index(10)));
  CHECK(early.take(base::Index(12))->index == base::Index(11));
  CHECK(early.take(base::Index(12))->index == base::Index(12));
  CHECK(early.empty());

  raft::Message large;
  large.entries.push_back(
      {raft::EntryType::kNormal, base::Term(1), base::Index(2), std::make_shared<const std::string>(kEarlyBytesMax, 'x')});
  early.hold(std::move(large));
  CHECK(early.full());
  (void)early.take(base::Index(9));
  CHECK_FALSE(early.full());
}
