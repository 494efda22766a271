#include "member/maintenance/value_log_gc.h"

#include <doctest/doctest.h>

#include "storage/memory_engine.h"
#include "unit/member/replication_world.h"

TEST_CASE("value log GC: rows that are erased just before the last step get a step of their own") {
  using namespace std::chrono_literals;
  replication_test::Time time;
  replication_test::Machine machine(time);
  storage::MemoryEngine engine;
  base::Instant last_step{};  // Steps that are a second apart each sample the write rate.
  member::ValueLogGc gc(machine.environment, engine, [&] {
    last_step = time.clock.now();
    return uint64_t{0};
  });
  time.run_for(10s);
  gc.look();
  time.run_for(999ms);
  const base::Instant erased = time.clock.now();
  gc.look();
  time.run_for(10s);
  CHECK(last_step >= erased + 1s);
  CHECK(last_step < erased + 3s);  // Then it has ended.
}
