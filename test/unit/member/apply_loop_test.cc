#include "member/replication/apply_loop.h"

#include "unit/member/replication_world.h"

namespace replication_test {
namespace {

// Records the indexes of the applied entries.
struct ApplyLoopRig {
  const raft::Entry* entry(base::Index index) const { return index.value() <= log.size() ? &log[index.value() - 1] : nullptr; }
  void apply(const raft::Entry& entry) {
    if (entry.index == long_entry) base::Fiber::worked(base::Fiber::kUnitsPerTurn + 1);
    events.push_back(entry.index.value());
  }

  Time time;
  std::vector<raft::Entry> log{entry_at(1, 1), entry_at(1, 2), entry_at(2, 3)};
  member::ApplyLoop loop{{.loop = time.loop,
                          .committed_entry = [this](base::Index index) { return entry(index); },
                          .apply = [this](const raft::Entry& entry) { apply(entry); },
                          .store_is_full = [this] { return events.size() >= full_after; },
                          .wake = [] {}}};
  std::vector<uint64_t> events;
  base::Index long_entry;
  size_t full_after = SIZE_MAX;
};

TEST_CASE("apply loop: backpressure stops it between entries") {
  ApplyLoopRig a;
  a.full_after = 1;
  CHECK(a.loop.run_turn());
  CHECK(a.events == std::vector<uint64_t>{1});
  a.full_after = SIZE_MAX;
  CHECK(a.loop.run_turn());
  CHECK(a.events == std::vector<uint64_t>{1, 2, 3});
  CHECK(a.loop.empty());
  CHECK(a.loop.term() == base::Term(2));
}

TEST_CASE("apply loop: a paused entry does not count as applied, and survives a change of the log") {
  ApplyLoopRig a;
  a.long_entry = base::Index(2);
  CHECK_FALSE(a.loop.run_turn());
  CHECK(a.loop.mid_entry());
  CHECK(a.loop.applied() == base::Index(1));
  a.log[1] = {};
  CHECK(a.loop.run_turn());
  CHECK(a.events == std::vector<uint64_t>{1, 2, 3});
  CHECK(a.loop.applied() == base::Index(3));
}

TEST_CASE("apply loop: one turn applies a bounded number of entries") {
  ApplyLoopRig a;
  for (uint64_t i = 0; i < member::kApplyEntriesPerTurn; ++i) a.log.push_back(entry_at(2, 4 + i));
  CHECK(a.loop.run_turn());
  CHECK(a.loop.applied() == base::Index(member::kApplyEntriesPerTurn));
  CHECK(a.loop.run_turn());
  CHECK(a.loop.empty());
}

}  // namespace
}  // namespace replication_test
