#include "cluster/memory_plan.h"

#include <algorithm>
#include <array>

#include "cluster/config.h"

namespace cluster {
namespace {

constexpr uint64_t kMebibyte = uint64_t{1} << 20;

// The size is the limit divided by `divisor`, within the bounds.
struct MemoryShare {
  uint64_t MemoryPlan::* size;
  uint64_t divisor;
  uint64_t min_mib, max_mib;
  // How often it counts against the limit. 0: it is part of another row, or grows with use as the key index does.
  uint64_t count;
  bool needs_bucket = false;  // it counts only with a backup in a bucket
};

// clang-format off
constexpr auto kMemoryShares = std::to_array<MemoryShare>({
    // size                      divisor  min   max  count
    {&MemoryPlan::client_budget,       4,  16, 1024, 1},
    {&MemoryPlan::running_writes,     64,   1,    6, 4},  // also those that other members forward
    {&MemoryPlan::watchers,            4,  16,  512, 0},
    {&MemoryPlan::watch_catch_up,     64,   2,   16, 2},  // half as much again for previous values, and for new events
    {&MemoryPlan::watch_pages,        32,   2,   88, 1},
    {&MemoryPlan::sorted_values,     128,   1,   32, 3},  // three sorts at a time
    {&MemoryPlan::undo_keys,          32,   2,   32, 0},  // rare and brief, so it lives on what the other rows leave unused
    {&MemoryPlan::audit_queue,        64,   1,   32, 1},
    {&MemoryPlan::value_cache,        16,   4,  256, 1},
    {&MemoryPlan::block_cache,        64,   1,   16, 1},
    {&MemoryPlan::write_buffer,       64,   1,    8, 2},
    {&MemoryPlan::pending_batch,      16,   4,   32, 1},
    {&MemoryPlan::index_file_keys,    64,   1,   32, 1},
    {&MemoryPlan::install_batch,     256,   1,    2, 0},  // in place of the pending batch, since nothing is applied
    {&MemoryPlan::log,                 8,   8,  512, 1},
    {&MemoryPlan::log_kept,           32,   2,   64, 0},
    {&MemoryPlan::snapshot_after,     32,   2,   32, 0},
    {&MemoryPlan::uncommitted,         4,  16, 1024, 0},
    {&MemoryPlan::in_flight,          32,   2,   32, 0},
    {&MemoryPlan::held_proposals,      8,   8,   64, 0},
    {&MemoryPlan::wal_read,          128,   1,    4, 1},
    {&MemoryPlan::backup_chunk,       64,   1,   32, 1},
    {&MemoryPlan::bucket_part,        64,   5,    8, 2, true},  // and its request; S3 takes no smaller parts
    {&MemoryPlan::bucket_read,       128,   1,    4, 2, true},  // and its response
});
// clang-format on

constexpr uint64_t kNetThreadBytes = 4 * kMebibyte;  // its heap, pooled calls and overdraft
constexpr uint64_t kProcessBytes = 8 * kMebibyte;    // stacks, connections and small buffers
constexpr uint64_t kNoMemoryLimit = uint64_t{1} << 60;
// A lower --memory-budget-bytes is raised to this, or to the default if that is less.
constexpr uint64_t kExplicitBudgetBytesMin = 64 * kMebibyte;
constexpr uint64_t kBudgetPerValueCache = 4;

MemoryPlan plan_with_limit(const Config& config, uint64_t limit_bytes) {
  MemoryPlan plan = plan_memory(limit_bytes, config.memory_budget_bytes, config.backup_url.starts_with("s3://"));
  plan.key_index -= std::min(plan.key_index, config.net_threads * kNetThreadBytes);
  return plan;
}

}  // namespace

MemoryPlan plan_memory(uint64_t limit_bytes, uint64_t budget_bytes, bool has_bucket) {
  if (limit_bytes == 0) limit_bytes = kNoMemoryLimit;
  MemoryPlan plan;
  for (const MemoryShare& share : kMemoryShares) {
    plan.*share.size = std::clamp(limit_bytes / share.divisor, share.min_mib * kMebibyte, share.max_mib * kMebibyte);
  }
  if (budget_bytes != 0) {
    plan.client_budget = std::max(budget_bytes, std::min(plan.client_budget, kExplicitBudgetBytesMin));
    plan.value_cache = plan.client_budget / kBudgetPerValueCache;
  }
  plan.key_index = limit_bytes - std::min(limit_bytes, kProcessBytes);
  for (const MemoryShare& share : kMemoryShares) {
    if (has_bucket || !share.needs_bucket) plan.key_index -= std::min(plan.key_index, share.count * plan.*share.size);
  }
  return plan;
}

MemoryPlan plan_memory(const Config& config) { return plan_with_limit(config, config.memory_limit_bytes); }

uint64_t memory_limit_needed(const Config& config, uint64_t key_index_bytes) {
  constexpr uint64_t kStep = 32 * kMebibyte;
  uint64_t limit = config.memory_limit_bytes;
  while (limit != 0 && limit < kNoMemoryLimit && plan_with_limit(config, limit).key_index <= key_index_bytes) {
    limit = (limit + limit / 16) / kStep * kStep + kStep;
  }
  return limit;
}

}  // namespace cluster
