// Tracks how much more the disk can take, so that writes are refused while the member can still log an alarm, delete and
// compact. Owner: core loop. It measures on the commit thread, after the commits that were queued before.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>

#include "cluster/config.h"
#include "member/environment.h"

namespace member {

class DatabaseMirror;

struct DiskFacts {
  uint64_t store_free_bytes = 0, wal_free_bytes = 0;
  bool shares_disk = true;  // the store and the WAL
  uint64_t store_used_bytes = 0;
  uint64_t segment_bytes = 0, segment_left_bytes = 0;  // of the WAL's current segment
  bool has_next_segment = false;                       // its space is taken already
  uint64_t export_bytes = 0;                           // of member/snap/db, if that may be deleted
};

// The bytes that clients may still write. They must fit into the store beside its reserve, and into the WAL: either there is
// space for another segment, or they leave an eighth of the current one.
uint64_t writable_bytes(const DiskFacts& facts);

// Whether the export must go, so that clients can write `bytes`.
bool needs_room_of_export(const DiskFacts& facts, uint64_t bytes);

class DiskSpace {
 public:
  struct Parts {
    const cluster::Config& config;
    const Environment& environment;
    std::function<uint64_t()> store_used_bytes;
    std::function<uint64_t()> uncommitted_bytes;  // of the store
    std::function<uint64_t()> segment_left_bytes;
    std::function<void()> shrink_wal;  // called once a second while the WAL's disk is short
    DatabaseMirror* database = nullptr;
  };

  explicit DiskSpace(Parts parts) : parts_(std::move(parts)) {}

  // True until the first measurement, and if the disk cannot be measured.
  bool has_room_for(uint64_t bytes) const { return written_before_ + written_since_ + bytes < writable_; }
  // A repair deletes the export if it needs its room.
  bool has_room_for_copy(uint64_t bytes) const { return has_room_for(bytes - std::min(bytes, export_bytes_)); }
  // A member/snap/db that does not give way takes them too.
  void on_written(uint64_t bytes) { written_since_ += config_.db_file_interval > base::Duration(0) ? 2 * bytes : bytes; }
  void tick(base::Instant now);

 private:
  void on_measured(const DiskFacts& facts);

  const Parts parts_;
  const cluster::Config& config_ = parts_.config;
  const Environment& environment_ = parts_.environment;
  uint64_t writable_ = UINT64_MAX, export_bytes_ = 0;
  // The last measurement may have missed what was applied in the interval before it or was not committed yet.
  uint64_t written_before_ = 0, written_since_ = 0;
  bool measuring_ = false;
  base::Instant measure_at_{}, shrink_at_{};
};

}  // namespace member
