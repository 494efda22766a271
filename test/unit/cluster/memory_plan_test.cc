#include "cluster/memory_plan.h"

#include <doctest/doctest.h>

#include <utility>

#include "cluster/config.h"

namespace cluster {
namespace {

constexpr uint64_t mebibytes(uint64_t count) { return count << 20; }

TEST_CASE("memory plan: the client budget is a quarter of the limit, within bounds, unless it is given") {
  struct Row {
    uint64_t limit, given, budget;
  };
  for (const Row& row : {Row{512, 0, 128}, Row{128, 0, 32}, Row{16, 0, 16}, Row{1 << 20, 0, 1024}, Row{0, 0, 1024},
                         Row{512, 2048, 2048}, Row{512, 1, 64}, Row{128, 1, 32}, Row{128, 40, 40}}) {
    CAPTURE(row.limit);
    CAPTURE(row.given);
    const MemoryPlan plan = plan_memory(mebibytes(row.limit), mebibytes(row.given));
    CHECK(plan.client_budget == mebibytes(row.budget));
    CHECK(plan.value_cache == plan.client_budget / 4);
  }
}

TEST_CASE("memory plan: with any limit, a snapshot is due before the log is full, and the keys gain from more memory") {
  uint64_t key_index = 0;
  for (uint64_t limit = 1; limit < mebibytes(1 << 20); limit += limit / 8 + 1) {
    CAPTURE(limit);
    const MemoryPlan plan = plan_memory(limit);
    CHECK(plan.log_kept + plan.snapshot_after <= plan.log / 2);
    CHECK(plan.key_index >= std::exchange(key_index, plan.key_index));
    if (plan.key_index > 0) CHECK(plan.key_index + plan.client_budget + plan.log + plan.pending_batch < limit);
  }
}

TEST_CASE("memory plan: the buffers for a bucket count only if the backup goes to one") {
  Config config;
  config.memory_limit_bytes = mebibytes(128);
  config.backup_url = "file:///backups";
  CHECK(plan_memory(config).key_index == mebibytes(24));
  config.backup_url = "s3://backups";
  CHECK(plan_memory(config).key_index == mebibytes(12));
  CHECK(memory_limit_needed(config, mebibytes(20)) > config.memory_limit_bytes);
}

TEST_CASE("memory plan: network threads count against the limit") {
  Config config;
  config.memory_limit_bytes = mebibytes(128);
  config.net_threads = 2;
  CHECK(plan_memory(config).key_index == mebibytes(16));
  config.net_threads = 8;
  CHECK(memory_limit_needed(config, mebibytes(1)) > config.memory_limit_bytes);
}

TEST_CASE("memory plan: the limit that is needed has room for the keys") {
  Config config;
  CHECK(memory_limit_needed(config, mebibytes(10'000)) == 0);
  config.memory_limit_bytes = mebibytes(128);
  CHECK(memory_limit_needed(config, uint64_t{100'000} * 200) == mebibytes(128));
  for (const uint64_t index : {mebibytes(30), mebibytes(300), mebibytes(30'000)}) {
    const uint64_t needed = memory_limit_needed(config, index);
    CHECK(plan_memory(needed).key_index > index);
    CHECK(plan_memory(needed / 4 * 3).key_index < index);
  }
  config.memory_budget_bytes = UINT64_MAX;
  CHECK(memory_limit_needed(config, 0) > config.memory_limit_bytes);
}

}  // namespace
}  // namespace cluster
