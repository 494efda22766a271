#include "member/integrity/disk_liveness.h"

#include <algorithm>
#include <utility>

namespace member {
namespace {

constexpr base::Duration kDiskProbeInterval = std::chrono::seconds(2);

// The sync of an unchanged file writes nothing, but has the device flush its cache. Errors are ignored: a disk that reports one
// has not stalled.
void probe_disk(io::Disk& disk, const std::string& path) {
  const base::Result<std::unique_ptr<io::File>> file = disk.open(path, io::OpenMode::kCreate);
  if (file.ok()) (void)(*file)->sync();
}

}  // namespace

void DiskLiveness::observe(base::Instant now, Writes writes, Progress& progress) {
  const bool moved = std::exchange(progress.completed, writes.completed) != writes.completed;
  if (moved) {
    progress.last_write_time = wait_of(progress);
    last_write_at_ = progress.last_write_end = now;
  }
  if (moved || !writes.pending) progress.pending_since.reset();
  if (writes.pending && !progress.pending_since) progress.pending_since = now;
}

void DiskLiveness::measure() {
  const auto [log, store, is_store_full] = sample_();
  const base::Instant now = measured_at_ = environment_.loop.clock().now();
  observe(now, log, log_);
  observe(now, store, store_);
  observe(now, {store.pending && is_store_full, store.completed}, apply_);
}

base::Duration DiskLiveness::store_write_time() const {
  const bool is_last_recent = measured_at_ - store_.last_write_end < 2 * store_.last_write_time;
  return std::max(wait_of(store_), is_last_recent ? store_.last_write_time : base::Duration(0));
}

base::Status DiskLiveness::check() {
  const base::Instant now = environment_.loop.clock().now();
  const bool is_idle = !last_write_at_ || now - *last_write_at_ >= kDiskProbeInterval;
  if (is_idle && !probe_.pending_since) {
    probe_.pending_since = now;
    environment_.disk.submit([&disk = environment_.files, path = config_.snap_dir() + "/.touch"] { probe_disk(disk, path); },
                             [this] {
                               probe_.pending_since.reset();
                               last_write_at_ = environment_.loop.clock().now();
                             });
  }
  for (const Progress* progress : {&log_, &store_, &probe_}) {
    const base::Duration pending = now - progress->pending_since.value_or(now);
    if (pending < kDiskStallMax) continue;
    const auto seconds = std::chrono::duration_cast<std::chrono::seconds>(pending).count();
    return base::Status(base::Code::kUnavailable,
                        "the disk has stalled: a write has been pending for " + std::to_string(seconds) + " s");
  }
  return {};
}

}  // namespace member
