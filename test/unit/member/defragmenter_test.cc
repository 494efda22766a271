#include "member/maintenance/defragmenter.h"

#include <doctest/doctest.h>

#include "base/bytes.h"
#include "storage/leveldb/leveldb_engine.h"
#include "unit/member/replication_world.h"

namespace defragmenter_test {
namespace {

constexpr uint64_t kRevisions = 30'000;  // several slices

std::string key_of(uint64_t revision) {
  std::string key = "f";
  base::append_be64(key, revision);
  key += '_';
  base::append_be64(key, 0);
  return key;
}

// Writes every `step`th revision, together with rows of the buckets before and after the revisions.
void write_revisions(storage::Engine& engine, uint64_t step, char filling) {
  for (uint64_t first = 1; first <= kRevisions; first += 1000) {
    storage::WriteBatch batch;
    for (uint64_t revision = first; revision < first + 1000; revision += step) {
      batch.put(key_of(revision), std::string(700, filling));
    }
    for (const char* key : {"b", "j"}) batch.put(key, std::to_string(first));
    REQUIRE(engine.write(batch, true).ok());
  }
}

TEST_CASE("defragmenter: a store with replaced revisions is rewritten although it has no space to reclaim") {
  replication_test::Time time;
  replication_test::Machine machine(time);
  const auto engine = storage::LevelDbEngine::open(machine.disk, machine.config.member_dir() + "/store").value();
  write_revisions(*engine, 1, 'o');
  write_revisions(*engine, 100, 'n');
  REQUIRE(engine->has_replaced_revisions());

  const auto size = [&] { return engine->size_bytes(); };
  member::Defragmenter defragmenter({.config = machine.config,
                                     .environment = machine.environment,
                                     .engine = *engine,
                                     .size_bytes = size,
                                     .in_use_bytes = size,
                                     .when_compacted = [](const member::Defragmenter::Done& done) { done({}); }});
  std::optional<base::Status> result;
  defragmenter.run([&](const base::Status& status) { result = status; });
  REQUIRE(time.run_until([&] { return result.has_value(); }));
  CHECK(result.value_or(base::Status()).ok());
  CHECK_FALSE(engine->has_replaced_revisions());
  const auto rows = engine->iterate();
  for (uint64_t revision = 1; revision <= kRevisions; ++revision) {
    REQUIRE((rows->find(key_of(revision)) && rows->value() == std::string(700, revision % 100 == 1 ? 'n' : 'o')));
  }
}

}  // namespace
}  // namespace defragmenter_test
