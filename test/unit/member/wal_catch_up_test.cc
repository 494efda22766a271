#include "member/replication/wal_catch_up.h"

#include "raft/log.h"
#include "unit/member/replication_world.h"
#include "unit/quiet_log.h"

namespace replication_test {
namespace {

// The leader of term 4 has entries 1 to 60 in its WAL and none in memory. An earlier leader had written 11 to 40 differently.
//
//   first written   1..10 (term 1)   11..40 (term 2)
//   now             1..10 (term 1)   11..20 (term 3)   21..60 (term 4)
struct CatchUpRig {
  static constexpr base::NodeId kFollower{2};
  static uint64_t term_of(uint64_t index) { return index <= 10 ? 1 : index <= 20 ? 3 : 4; }

  CatchUpRig() {
    for (uint64_t index = 1; index <= 40; ++index) write(index <= 10 ? 1 : 2, index);
    for (uint64_t index = 11; index <= 60; ++index) write(term_of(index), index);
    catch_up.track(kFollower, {"", {}, base::Index(5), base::Term(1)}, base::Term(4));
  }
  void write(uint64_t term, uint64_t index) {
    const storage::WalEntry entry{base::Term(term), base::Index(index), 0, entry_at(term, index, 1000).data};
    storage::WalBatch batch;
    wal->encode(std::span(&entry, 1), {}, &batch);
    REQUIRE(wal->write(batch).ok());
  }
  bool covers(uint64_t prev) const { return catch_up.covers(kFollower, base::Term(4), base::Index(prev)); }
  // Null if the read fails.
  const raft::Log* load(uint64_t prev) {
    if (const raft::Log* chunk = catch_up.load(kFollower, base::Term(4), base::Index(prev))) return chunk;
    REQUIRE(time.run_until([this, before = reads] { return reads > before; }));
    return covers(prev) ? catch_up.load(kFollower, base::Term(4), base::Index(prev)) : nullptr;
  }
  void check(uint64_t prev) {
    CAPTURE(prev);
    const raft::Log* chunk = load(prev);
    REQUIRE(chunk != nullptr);
    CHECK(chunk->term(base::Index(prev)) == base::Term(term_of(prev)));
    CHECK(chunk->term(base::Index(prev + 1)) == base::Term(term_of(prev + 1)));
  }

  SilentLog silent;
  Time time;
  Machine machine{time};
  std::unique_ptr<storage::Wal> wal = machine.create_wal();
  raft::Log memory{{base::Term(4), base::Index(60)}};
  int reads = 0;
  member::WalCatchUp catch_up{machine.environment, machine.config.effective_wal_dir(), 3000,
                              [this]() -> const raft::Log& { return memory; }, [this](const base::Status&) { ++reads; }};
};

TEST_CASE("wal catch-up: entries come in bounded chunks, and never ones that were replaced") {
  CatchUpRig rig;
  for (uint64_t prev = 5; prev < 60; ++prev) rig.check(prev);
  CHECK(rig.reads == 14);  // 6 to 21, then three at a time
  for (const uint64_t prev : {30, 12, 59, 5, 25}) rig.check(prev);
}

TEST_CASE("wal catch-up: only a tracked follower is served, from its snapshot on, in the same term") {
  CatchUpRig rig;
  CHECK(rig.covers(5));
  CHECK_FALSE(rig.covers(4));
  CHECK_FALSE(rig.catch_up.covers(base::NodeId(3), base::Term(4), base::Index(5)));
  CHECK_FALSE(rig.catch_up.covers(CatchUpRig::kFollower, base::Term(5), base::Index(5)));
  CHECK(rig.catch_up.needed_from() == base::Index(5));
}

TEST_CASE("wal catch-up: a missing or corrupt segment ends it") {
  CatchUpRig rig;
  const std::string first = io::join(rig.machine.config.effective_wal_dir(), storage::wal::segment_name({0, 0}));
  SUBCASE("missing") { REQUIRE(rig.machine.disk.unlink(first).ok()); }
  SUBCASE("corrupt") { rig.machine.disk.damage_for_test(first, 8000, 1); }
  CHECK(rig.load(5) == nullptr);
  CHECK_FALSE(rig.covers(5));
}

}  // namespace
}  // namespace replication_test
