// Writes Raft's MsgStorageAppend requests to the WAL on the disk worker. One batch is written and synced at a time while the
// next one collects, so commits are grouped without a timer. Owner: core loop.
//
// Invariant: the responses of a request (votes, acknowledgements) reach the owner in request order, and only after the sync
// that they depend on. A failed write is fatal, because the state of the disk is then unknown.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "base/failpoint/failpoint.h"
#include "cluster/config.h"
#include "member/environment.h"
#include "raft/types.h"
#include "storage/snap/snap.h"
#include "storage/wal/wal.h"

namespace member {

class WalWriter {
 public:
  struct Parts {
    const cluster::Config& config;
    const Environment& environment;
    // A batch is durable and saved() is up to date. The writer is ready for the next batch.
    std::function<void(std::vector<raft::Message> responses)> on_batch_saved;
    // The record of a received snapshot is durable. Nothing more is written until resume().
    std::function<void(raft::SnapshotPtr snapshot, std::vector<raft::Message> responses)> on_snapshot_saved;
    // Segments with entries from this index on are not purged, up to storage::wal_segments_held_max().
    std::function<base::Index()> wal_needed_from;
    std::function<uint64_t()> store_bytes;
  };

  // `state`, `last`: the hard state and the last entry in `wal`.
  WalWriter(Parts parts, std::unique_ptr<storage::Wal> wal, const storage::HardState& state, base::Index last);
  ~WalWriter();
  WalWriter(const WalWriter&) = delete;
  WalWriter& operator=(const WalWriter&) = delete;

  // Queues a MsgStorageAppend.
  void enqueue(raft::Message request);
  // Queues the record of a local snapshot. Once it is durable, older segments are released and purged.
  void add_snapshot_record(storage::WalSnapshot record) { record_ = std::move(record); }
  // If no batch is being written and the first queued request changes only the commit index, takes it and returns its
  // responses. A commit index may be lost in a crash, so it is written with the next batch or after save_commit_soon().
  std::optional<std::vector<raft::Message>> take_commit_only();
  void save_commit_soon() { save_commit_ = state_unsaved_; }
  // Starts to write what is queued, unless a batch is being written.
  void start_batch();
  // The received snapshot is installed.
  void resume();
  // Removes released segments beyond --max-wals, or all of them on a short disk, that the owner does not need.
  void purge();
  // A segment before the current one waits for a snapshot that releases it.
  bool holds_old_segment() const { return first_locked_ < wal_->sequence(); }
  uint64_t bytes_left_in_segment() const { return wal_->bytes_left(); }

  // The WAL on disk matches Raft's log up to this index.
  base::Index saved() const { return saved_; }
  // How long recent batches took. It follows a slower batch at once, and faster ones gradually.
  base::Duration batch_time() const { return batch_time_; }
  bool idle() const { return !busy_ && queue_.empty() && !state_unsaved_; }
  // A failpoint is delaying the completion of a batch.
  bool paused_by_failpoint() const { return after_save_.closed(); }

 private:
  struct Job;
  void fill(Job& job);
  void write(Job& job);
  void finish_batch();
  void update_saved(const Job& job);
  void record_metrics(const Job& job);
  void release_segments(const Job& job);
  void preallocate();

  const Parts parts_;
  const std::unique_ptr<storage::Wal> wal_;
  storage::SnapDir snap_dir_;

  std::deque<raft::Message> queue_;
  std::optional<storage::WalSnapshot> record_;
  const std::unique_ptr<Job> job_;  // the disk worker owns it while a batch is being written
  bool busy_ = false;               // with a batch, or paused for a snapshot
  bool preallocating_ = false;
  storage::HardState state_;  // the newest that left the queue
  bool state_unsaved_ = false;
  bool save_commit_ = false;
  base::Index saved_;
  base::Instant batch_began_{};
  base::Duration batch_time_{0};
  uint64_t first_locked_ = 0;  // segments with a lower sequence number are released
  [[no_unique_address]] base::failpoint::Gate after_save_;
};

}  // namespace member
