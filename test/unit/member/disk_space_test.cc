#include "member/space/disk_space.h"

#include <doctest/doctest.h>

#include "datadir/data_dir.h"
#include "unit/member/replication_world.h"

namespace member {
namespace {

TEST_CASE("disk space: what clients may still write") {
  struct Row {
    const char* rule;
    uint64_t store_free, wal_free, used, segment_left;  // in MiB, of segments of 64
    bool has_next_segment;
    uint64_t writable;
  };
  for (const Row& row : {
           Row{"the reserve grows with the store", 100, 100, 20, 1, true, 76},
           Row{"up to its maximum", 100, 100, 2000, 1, true, 36},
           Row{"the next segment needs space", 200, 200, 20, 1, false, 112},
           Row{"without space for it, the current one may be filled", 60, 60, 0, 30, false, 22},
           Row{"but not to its end", 60, 60, 0, 8, false, 0},
           Row{"a separate WAL disk takes nothing from the store", 60, 500, 0, 1, false, 56},
           Row{"a separate WAL disk can be the short one", 500, 60, 0, 30, false, 22},
       }) {
    CAPTURE(row.rule);
    const DiskFacts facts{row.store_free << 20, row.wal_free << 20, row.store_free == row.wal_free,
                          row.used << 20,       64u << 20,          row.segment_left << 20,
                          row.has_next_segment};
    CHECK(writable_bytes(facts) == row.writable << 20);
  }
}

TEST_CASE("disk space: writes count until a measurement can have seen them") {
  replication_test::Time time;
  replication_test::Machine machine(time);
  REQUIRE(io::make_dirs(machine.disk, machine.config.effective_wal_dir()).ok());
  machine.disk.set_capacity(datadir::store_reserve_bytes(0) + 1000);
  int shrinks = 0;
  uint64_t uncommitted = 0;
  DiskSpace space({machine.config, machine.environment, [] { return uint64_t{0}; }, [&uncommitted] { return uncommitted; },
                   [] { return storage::kWalSegmentBytes; }, [&shrinks] { ++shrinks; }});
  const auto measure = [&] {
    space.tick(time.clock.now());
    time.run_for(std::chrono::milliseconds(100));
  };
  measure();
  CHECK(space.has_room_for(900));
  space.on_written(500);
  CHECK(!space.has_room_for(900));
  measure();
  CHECK(!space.has_room_for(900));
  measure();
  CHECK(space.has_room_for(900));
  CHECK(shrinks == 1);
  uncommitted = 500;  // A small commit waits longer than any measurement.
  measure();
  measure();
  CHECK(!space.has_room_for(900));
}

}  // namespace
}  // namespace member
