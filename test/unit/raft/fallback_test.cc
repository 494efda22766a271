// Rare paths of Raft: a snapshot that is not available, a late acknowledgement of the disk, and a very large group.
#include <doctest/doctest.h>

#include <utility>

#include "raft/log.h"
#include "unit/raft/support.h"

namespace raft::fallback_test {
namespace {

// Another storage, whose snapshot can be withheld.
class WithholdingLog final : public LogStorage {
 public:
  HardState hard_state() const override { return below->hard_state(); }
  ConfState conf_state() const override { return below->conf_state(); }
  Index first_index() const override { return below->first_index(); }
  Index last_index() const override { return below->last_index(); }
  std::optional<Term> term(Index index) const override { return below->term(index); }
  bool entries(Index lo, Index hi, uint64_t bytes_max, std::vector<Entry>& out) const override {
    return below->entries(lo, hi, bytes_max, out);
  }
  SnapshotPtr snapshot() const override { return withholds ? nullptr : below->snapshot(); }

  const LogStorage* below = nullptr;
  bool withholds = true;
};

TEST_CASE("raft: a snapshot that is unavailable is sent after a later heartbeat") {
  WithholdingLog storage;
  test::Single leader({1, 2, 3}, [&storage](Config& config) { storage.below = std::exchange(config.storage, &storage); });
  leader.lead({2});
  REQUIRE(leader.acknowledge(2, 1).ok());
  (void)leader.work();
  REQUIRE(leader.log.create_snapshot(Index(1), nullptr, "state").ok());
  REQUIRE(leader.log.compact(Index(1)).ok());
  const auto answer_heartbeat = [&leader] {
    REQUIRE(leader.node->step(test::message(MessageType::kHeartbeatResp, 3, 1, 1)).ok());
    return leader.work();
  };
  CHECK(answer_heartbeat().empty());
  CHECK(leader.lines.count("snapshot is temporarily unavailable") == 1);
  storage.withholds = false;
  const std::vector<Message> sent = answer_heartbeat();
  REQUIRE(sent.size() == 1);
  REQUIRE(sent.front().type == MessageType::kSnap);
  CHECK(sent.front().snapshot->index == Index(1));
  CHECK(sent.front().snapshot->data == "state");
}

TEST_CASE("log: a write that ends after a snapshot replaced its entries marks nothing as stable") {
  MemoryLog storage;
  test::Lines lines;
  Log log(storage, lines, kNoLimit);
  log.append({test::entry(1, 1), test::entry(1, 2)});
  log.accept_unstable();
  auto snapshot = std::make_shared<Snapshot>();
  snapshot->index = Index(2);
  snapshot->term = Term(2);
  log.restore(snapshot);
  log.append({test::entry(2, 3, "after")});
  log.stable_to({.term = Term(1), .index = Index(2)});
  CHECK(lines.count("matched unstable snapshot") == 1);
  CHECK(log.next_unstable_snapshot() == snapshot);
  REQUIRE(log.next_unstable_entries().size() == 1);
  CHECK(log.next_unstable_entries().front().payload() == "after");
}

TEST_CASE("quorum: more voters than fit on the stack commit by majority too") {
  constexpr uint64_t kVoters = 2 * kVotersOnStack + 1;
  NodeSet voters;
  for (uint64_t id = 1; id <= kVoters; ++id) voters.insert(NodeId(id));
  CHECK(committed_index(voters, [](NodeId id) { return std::optional(Index(id.value())); }) == Index(kVotersOnStack + 1));
}

}  // namespace
}  // namespace raft::fallback_test
