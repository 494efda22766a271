#include "member/space/disk_space.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "datadir/data_dir.h"
#include "datadir/member_database.h"
#include "member/maintenance/database_mirror.h"
#include "storage/wal/wal.h"

namespace member {
namespace {

constexpr base::Duration kDiskCheckInterval = std::chrono::seconds(1);
constexpr uint64_t kMeasureEachTickBelowBytes = 1u << 30;
constexpr uint64_t kSameDiskToleranceBytes = 4u << 20;  // the free space changes between two calls
constexpr uint64_t kReserveInodes = 16;  // for the tables, logs and snapshot files that deletes and compactions create

uint64_t minus(uint64_t from, uint64_t bytes) { return from - std::min(from, bytes); }

// Helper thread. A disk that reports nothing counts as unlimited, and one that is short of inodes as full.
void measure_disk(io::Disk& disk, const cluster::Config& config, DiskFacts& facts) {
  const auto free_bytes = [&disk](const std::string& dir) -> uint64_t {
    if (disk.free_inodes(dir).value_or(UINT64_MAX) < kReserveInodes) return 0;
    const base::Result<uint64_t> bytes = disk.free_bytes(dir);
    return bytes.ok() ? *bytes : UINT64_MAX;
  };
  const std::string wal_dir = config.effective_wal_dir();
  facts.has_next_segment = storage::Wal::has_space_for_next(disk, wal_dir, config.max_wals != 0);
  facts.store_free_bytes = free_bytes(config.member_dir());
  facts.wal_free_bytes = free_bytes(wal_dir);
  const auto [less, more] = std::minmax(facts.store_free_bytes, facts.wal_free_bytes);
  facts.shares_disk = more - less < kSameDiskToleranceBytes;
}

}  // namespace

uint64_t writable_bytes(const DiskFacts& facts) {
  const uint64_t for_store = minus(facts.store_free_bytes, datadir::store_reserve_bytes(facts.store_used_bytes));
  if (facts.has_next_segment) return for_store;
  const uint64_t within_segment = std::min(for_store, minus(facts.segment_left_bytes, facts.segment_bytes / 8));
  if (facts.shares_disk) return std::max(within_segment, minus(for_store, facts.segment_bytes));
  return facts.wal_free_bytes > facts.segment_bytes ? for_store : within_segment;
}

bool needs_room_of_export(const DiskFacts& facts, uint64_t bytes) {
  if (writable_bytes(facts) >= bytes) return false;
  DiskFacts without = facts;
  without.store_free_bytes += std::min(facts.export_bytes, UINT64_MAX - facts.store_free_bytes);
  return writable_bytes(without) > writable_bytes(facts);
}

void DiskSpace::tick(base::Instant now) {
  if (measuring_ || (now < measure_at_ && has_room_for(kMeasureEachTickBelowBytes))) return;
  measuring_ = true;
  measure_at_ = now + kDiskCheckInterval;
  const auto facts = std::make_shared<DiskFacts>();
  facts->store_used_bytes = parts_.store_used_bytes();
  facts->segment_bytes = datadir::wal_options(config_).segment_bytes;
  facts->segment_left_bytes = parts_.segment_left_bytes();
  // The export goes before the writes until the next measurement can raise the alarm.
  const uint64_t wanted = datadir::kExportMarginBytes + 2 * (written_since_ + parts_.uncommitted_bytes());
  const auto is_released = std::make_shared<bool>(false);
  const auto measure = [this, facts, wanted, is_released, keeper = parts_.database ? parts_.database->keeper() : nullptr] {
    measure_disk(environment_.files, config_, *facts);
    facts->export_bytes = keeper != nullptr ? keeper->releasable_bytes() : 0;
    if (keeper == nullptr || !needs_room_of_export(*facts, wanted)) return;
    keeper->remove(datadir::no_room_for_export());
    *is_released = true;
    facts->export_bytes = 0;
    measure_disk(environment_.files, config_, *facts);
  };
  environment_.engine_writer().submit(
      measure, [this, facts, is_released, written = written_since_, uncommitted = parts_.uncommitted_bytes()] {
        written_before_ = std::max(written, uncommitted);
        written_since_ -= written;
        on_measured(*facts);
        if (*is_released) parts_.database->on_released();
      });
}

void DiskSpace::on_measured(const DiskFacts& facts) {
  measuring_ = false;
  writable_ = writable_bytes(facts);
  export_bytes_ = facts.export_bytes;
  const base::Instant now = environment_.loop.clock().now();
  if (facts.wal_free_bytes >= storage::kWalShortDiskSegments * facts.segment_bytes || now < shrink_at_) return;
  shrink_at_ = now + kDiskCheckInterval;
  parts_.shrink_wal();
}

}  // namespace member
