#include "member/replication/apply_loop.h"

#include "unit/member/replication_world.h"

namespace replication_test {
namespace {

// Records entries as their index, and responses as 100 plus theirs.
struct ApplyLoopRig {
  ApplyLoopRig() {
    loop.enqueue({entry_at(1, 1), entry_at(1, 2)}, {response(2)});
    loop.enqueue({entry_at(2, 3)}, {response(3)});
  }
  void apply(const raft::Entry& entry) {
    if (entry.index == long_entry) base::Fiber::worked(base::Fiber::kUnitsPerTurn + 1);
    events.push_back(entry.index.value());
  }

  Time time;
  member::ApplyLoop loop{{.loop = time.loop,
                          .apply = [this](const raft::Entry& entry) { apply(entry); },
                          .deliver = [this](raft::Message&& message) { events.push_back(100 + message.index.value()); },
                          .store_is_full = [this] { return events.size() >= full_after; },
                          .wake = [] {}}};
  std::vector<uint64_t> events;
  base::Index long_entry;
  size_t full_after = SIZE_MAX;
};

TEST_CASE("apply loop: backpressure stops it between requests") {
  ApplyLoopRig a;
  a.full_after = 1;
  CHECK(a.loop.run_turn());
  CHECK(a.events == std::vector<uint64_t>{1, 2, 102});
  a.full_after = SIZE_MAX;
  CHECK(a.loop.run_turn());
  CHECK(a.events == std::vector<uint64_t>{1, 2, 102, 3, 103});
  CHECK(a.loop.empty());
  CHECK(a.loop.term() == base::Term(2));
}

TEST_CASE("apply loop: a paused entry does not count as applied, and drain() finishes it despite backpressure") {
  ApplyLoopRig a;
  a.long_entry = base::Index(2);
  a.full_after = 1;
  CHECK_FALSE(a.loop.run_turn());
  CHECK(a.loop.mid_entry());
  CHECK(a.loop.applied() == base::Index(1));
  a.loop.drain();
  CHECK(a.events == std::vector<uint64_t>{1, 2, 102, 3, 103});
  CHECK(a.loop.applied() == base::Index(3));
}

TEST_CASE("apply loop: one turn applies a bounded number of entries") {
  ApplyLoopRig a;
  std::vector<raft::Entry> entries;
  for (uint64_t i = 0; i < member::kApplyEntriesPerTurn; ++i) entries.push_back(entry_at(2, 4 + i));
  a.loop.enqueue(std::move(entries), {});
  CHECK(a.loop.run_turn());
  CHECK(a.loop.applied() == base::Index(member::kApplyEntriesPerTurn));
  CHECK(a.loop.run_turn());
  CHECK(a.loop.empty());
}

}  // namespace
}  // namespace replication_test
