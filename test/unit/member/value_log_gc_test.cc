#include "member/maintenance/value_log_gc.h"

#include <doctest/doctest.h>

#include "storage/memory_engine.h"
#include "unit/member/replication_world.h"

TEST_CASE("value log GC: a step follows the commit of erased rows, however late that is") {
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
  gc.on_rows_erased();
  for (int commit = 0; commit < 2; ++commit) {  // The first one was running when the rows were erased.
    time.run_for(10s);
    const base::Instant committed = time.clock.now();
    gc.on_commit();
    time.run_for(10s);
    CHECK(last_step > committed);
    CHECK(last_step < committed + 3s);  // Then it has ended.
  }
  const base::Instant unrelated = time.clock.now();
  gc.on_commit();
  time.run_for(10s);
  CHECK(last_step < unrelated);
}
