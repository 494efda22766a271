#include "sim/harness/thresholds.h"

#include <algorithm>
#include <string>
#include <vector>

#include "base/rng.h"
#include "datadir/small_files.h"
#include "member/maintenance/index_keeper.h"
#include "member/maintenance/value_log_gc.h"
#include "member/replication/log_limits.h"
#include "member/replication/raft_driver.h"
#include "sim/harness/cluster.h"
#include "sim/harness/files.h"
#include "storage/leveldb/leveldb_engine.h"
#include "storage/leveldb/value_files.h"
#include "storage/wal/record.h"

namespace sim {
namespace {

uint64_t g_cold_one_in = 0;  // 0: no read is cold

// Every power of two in the range is about equally likely.
uint64_t draw_size(base::Rng& rng, uint64_t smallest, int doublings) {
  const uint64_t low = smallest << rng.below(static_cast<uint64_t>(doublings));
  return low + rng.below(low);
}

member::IndexOptions draw_index_options(base::Rng& rng) {
  member::IndexOptions options;
  options.run_rows = draw_size(rng, 12, 3);
  options.rows_min = draw_size(rng, 1, 4);
  options.files_max = 1 + rng.below(6);
  options.run_key_bytes = draw_size(rng, 64, 5);
  options.step_rows = draw_size(rng, 8, 4);
  options.step_records = draw_size(rng, 8, 4);
  options.load.block_bytes = draw_size(rng, 64, 5);
  options.load.parallel_blocks_min = 2 + rng.below(8);
  return options;
}

member::LogLimits draw_log_limits(base::Rng& rng) {
  member::LogLimits limits;
  limits.kept_bytes_max = draw_size(rng, 16 << 10, 4);
  limits.follower_kept_bytes = rng.one_in(2) ? 0 : draw_size(rng, 4 << 10, 4);
  limits.bytes_max = 2 * limits.kept_bytes_max;
  limits.snapshot_after_bytes = draw_size(rng, 16 << 10, 4);
  limits.catch_up_read_bytes = draw_size(rng, 1 << 10, 5);
  return limits;
}

// LevelDB's write buffer and manifest keep their sizes: crossing them starts LevelDB's own thread, and a seed could no longer
// be replayed. The unit tests of the engine cross them.
void draw_value_options(base::Rng rng, storage::LevelDbOptions& options) {
  options.long_value_bytes = draw_size(rng, 4, 6);
  options.value_file_bytes = draw_size(rng, 4 << 10, 4);
  options.value_buffer_bytes = draw_size(rng, 256, 6);
  options.value_direct_write_bytes = draw_size(rng, 256, 6);
  options.value_sync_bytes = draw_size(rng, 1 << 10, 5);
  options.value_window_bytes = draw_size(rng, 256, 6);
  options.value_gc_step_records = draw_size(rng, 8, 4);
  options.rollback_batch_bytes = draw_size(rng, 256, 4);
}

}  // namespace

void draw_thresholds(uint64_t seed) {
  reset_thresholds();
  base::Rng rng(seed * 0x9e3779b97f4a7c15 + 2);
  member::set_index_options_for_test(draw_index_options(rng));
  if (!rng.one_in(4)) datadir::set_wal_segment_bytes_for_test(draw_size(rng, kSegmentBytesMin, 3));
  if (!rng.one_in(4)) member::set_log_limits_for_test(draw_log_limits(rng));
  if (rng.one_in(2)) {
    storage::set_leveldb_options_for_test(
        [own_seed = rng.next()](storage::LevelDbOptions& options) { draw_value_options(base::Rng(own_seed), options); });
    member::set_value_gc_idle_bytes_for_test(draw_size(rng, 256, 8));
  }
  if (!rng.one_in(4)) g_cold_one_in = 1 + rng.below(4);
}

void draw_cold_reads(io::MemDisk& disk, member::Environment& environment) {
  if (g_cold_one_in == 0) return;
  base::Rng rng(environment.seed);
  environment.value_cache_bytes = rng.one_in(2) ? 0 : draw_size(rng, 2 << 10, 3);
  disk.set_cold_reads([rng, one_in = g_cold_one_in]() mutable { return rng.one_in(one_in); });
}

void reset_thresholds() {
  const storage::LevelDbOptions defaults;
  g_cold_one_in = 0;
  datadir::set_wal_segment_bytes_for_test(storage::kWalSegmentBytes);
  datadir::set_long_values_for_test(defaults.long_value_bytes, defaults.value_file_bytes);
  storage::set_leveldb_options_for_test(nullptr);
  member::set_index_options_for_test({});
  member::set_log_limits_for_test({});
  member::set_value_gc_idle_bytes_for_test(member::kValueGcIdleBytes);
}

void probe_thresholds(Machine& machine) {
  const size_t index_files = list_index_files(machine.disk(), machine.config().member_dir()).size();
  if (index_files > 1) probe("threshold: the index has several files");
  std::vector<uint64_t> segments, value_files;  // their numbers
  for (const std::string& path : list_files(machine.disk(), machine.config().data_dir)) {
    const std::string name = path.substr(path.rfind('/') + 1);
    if (const auto segment = storage::wal::parse_segment_name(name)) segments.push_back(segment->sequence);
    if (name.ends_with(storage::kValueFileSuffix)) value_files.push_back(std::stoull(name));
  }
  if (segments.size() > 1) probe("threshold: the WAL has several segments");
  if (!segments.empty() && std::ranges::min(segments) > 0) probe("threshold: a WAL segment was purged");
  if (value_files.size() > 1) probe("threshold: there are several value files");
  if (!value_files.empty() && std::ranges::max(value_files) > value_files.size()) probe("threshold: a value file was removed");
  member::Node& node = machine.node();
  // A follower that restarted or received a snapshot has a short log for that reason.
  const bool has_whole_history = machine.life() == 1 && !machine.received_snapshot();
  if (has_whole_history && !node.requests().is_leader() && node.components().driver.log().first_index().value() > 1) {
    probe("threshold: a follower dropped entries from memory");
  }
}

}  // namespace sim
