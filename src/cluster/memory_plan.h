// Derives the size of every large consumer of memory from one limit, by the table in memory_plan.cc. Pure.
//
// The key index grows with the data and cannot be bounded. It gets what the table leaves.
#pragma once

#include <cstdint>

namespace cluster {

struct Config;

// All sizes are in bytes.
struct MemoryPlan {
  // --- clients
  uint64_t client_budget = 0;   // requests, responses and watch queues (rpc/memory_budget.h)
  uint64_t running_writes = 0;  // admitted and not yet applied
  uint64_t watchers = 0;        // their records and keys
  uint64_t watch_catch_up = 0;  // events that one catch-up encodes at a time
  uint64_t watch_pages = 0;     // events of revisions that are too long for one piece
  uint64_t sorted_values = 0;   // kept by one sort by value
  uint64_t undo_keys = 0;       // held by one undo of the console
  uint64_t audit_queue = 0;
  // --- the store
  uint64_t value_cache = 0;
  uint64_t block_cache = 0;
  uint64_t write_buffer = 0;     // LevelDB fills one while it writes another
  uint64_t pending_batch = 0;    // applied and not yet committed to the engine
  uint64_t index_file_keys = 0;  // of a file of the saved index, while it is written
  uint64_t install_batch = 0;    // one write of a received snapshot's rows
  // --- the Raft log
  uint64_t log = 0;             // new entries wait while the log in memory has this size
  uint64_t log_kept = 0;        // the part of it that stays after a snapshot
  uint64_t snapshot_after = 0;  // applied bytes that trigger a snapshot
  uint64_t uncommitted = 0;     // a leader refuses proposals beyond this, and delays writes from half of it on
  uint64_t in_flight = 0;       // appends that one follower has not acknowledged
  uint64_t held_proposals = 0;  // that no leader can take yet
  uint64_t wal_read = 0;        // of one read for a follower that catches up
  uint64_t backup_chunk = 0;    // entries that the backup takes from memory; it streams a longer chunk from the WAL
  // --- a backup in a bucket
  uint64_t bucket_part = 0;  // of an upload; a file that would have too many parts gets larger ones
  uint64_t bucket_read = 0;  // one range of a download

  uint64_t key_index = 0;  // what is left of the limit
};

// `limit_bytes` 0: no limit. `budget_bytes`: --memory-budget-bytes, or 0. `has_bucket`: the backup goes to one.
MemoryPlan plan_memory(uint64_t limit_bytes, uint64_t budget_bytes = 0, bool has_bucket = false);
MemoryPlan plan_memory(const Config& config);

// A limit whose plan has room for a key index of this size: the configured one if that is enough, else a round number above it.
uint64_t memory_limit_needed(const Config& config, uint64_t key_index_bytes);

}  // namespace cluster
