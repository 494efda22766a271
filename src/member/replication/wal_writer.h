// Writes what Raft has to save to the WAL, on the disk worker. One batch is written and synced at a time while new entries
// collect in Raft's log, so commits are grouped without a timer. A failed write is fatal, because the state of the disk is then
// unknown. Owner: core loop.
#pragma once

#include <functional>
#include <memory>
#include <optional>

#include "base/failpoint/failpoint.h"
#include "cluster/config.h"
#include "member/environment.h"
#include "raft/raft.h"
#include "storage/snap/snap.h"
#include "storage/wal/wal.h"

namespace member {

class WalWriter {
 public:
  struct Parts {
    const cluster::Config& config;
    const Environment& environment;
    raft::Raft& raft;
    // A batch is durable, and Raft knows it. The writer is ready for the next one.
    std::function<void()> on_batch_saved;
    // The record of a received snapshot is durable. Nothing more is written until on_snapshot_installed().
    std::function<void(const raft::Snapshot& snapshot)> on_snapshot_saved;
    // Segments with entries from this index on are not purged, up to storage::wal_segments_held_max().
    std::function<base::Index()> wal_needed_from;
    std::function<uint64_t()> store_bytes;
    // awaits_snapshot() and is_full() may have changed.
    std::function<void()> on_purged;
  };

  // `state`: the hard state in `wal`. `snapshot`: where it was opened.
  WalWriter(Parts parts, std::unique_ptr<storage::Wal> wal, const storage::HardState& state, storage::WalSnapshot snapshot);
  ~WalWriter();
  WalWriter(const WalWriter&) = delete;
  WalWriter& operator=(const WalWriter&) = delete;

  // Queues the record of a local snapshot. Once it is durable, older segments are released and purged.
  void add_snapshot_record(storage::WalSnapshot record) { record_ = std::move(record); }
  // A commit index may be lost in a crash, so it is written with the next batch, or by itself after this call.
  void save_commit_soon() { save_commit_ = true; }
  // The next batch is a new segment with the newest snapshot and the whole log in memory. All older ones are set aside.
  void restart_soon(std::function<void()> done) { on_restarted_ = std::move(done); }
  // Starts to write what is unsaved, unless a batch is being written.
  void start_batch();
  // Completes the save of a received snapshot.
  void on_snapshot_installed();
  // Removes released segments beyond --max-wals, or all of them on a short disk, that the owner does not need.
  void purge();
  // The disk is short, so the next segment may need the space of an older one, which only a snapshot releases.
  bool awaits_snapshot() const { return is_disk_short_ && released_.first_locked < wal_->sequence(); }
  // New entries must wait until that space is recycled. That takes only a snapshot of committed entries, and no other member.
  bool is_full() const;
  // The bytes of new entries that may be in progress. A segment grows beyond its size by the batch that fills it.
  uint64_t new_bytes_max() const { return is_disk_short_ ? wal_->segment_bytes() / 4 : UINT64_MAX; }
  // That many are unsaved.
  bool is_behind() const;
  uint64_t bytes_left_in_segment() const { return wal_->bytes_left(); }

  // How long recent batches took. It follows a slower batch at once, and faster ones gradually.
  base::Duration batch_time() const { return batch_time_; }
  bool busy() const { return busy_; }
  bool idle() const { return !busy_ && !parts_.raft.has_unsaved() && state_ == parts_.raft.hard_state(); }
  // A failpoint is delaying the completion of a batch.
  bool paused_by_failpoint() const { return after_save_.closed(); }

 private:
  struct Job;
  struct Release {
    base::Index snapshot;       // the one that caused it
    uint64_t first_locked = 0;  // segments with a lower sequence number are released
  };

  void fill(Job& job, raft::Save save);
  void write(Job& job);
  void finish_batch();
  void record_metrics(const Job& job);
  void release_segments(const Job& job);
  void preallocate();

  const Parts parts_;
  const std::unique_ptr<storage::Wal> wal_;
  storage::SnapDir snap_dir_;

  std::optional<storage::WalSnapshot> record_;
  storage::WalSnapshot snapshot_;       // the newest that was encoded
  std::function<void()> on_restarted_;  // set: a restart is wanted
  const std::unique_ptr<Job> job_;      // the disk worker owns it while a batch is being written
  bool busy_ = false;                   // with a batch, or paused for a snapshot
  bool preallocating_ = false;
  storage::HardState state_;  // the newest that was encoded
  bool save_commit_ = false;
  base::Instant batch_began_{};
  base::Duration batch_time_{0};
  Release released_{.snapshot = snapshot_.index};
  Release purged_ = released_;  // the newest one after which a purge has ended
  bool is_disk_short_ = false;  // at that purge
  [[no_unique_address]] base::failpoint::Gate after_save_;
};

}  // namespace member
