// The backup of a running member. Ten times a second it drives the parts below, decides when a full copy is due, has damage
// repaired, and derives the backup's health. The member never waits for the storage, except for kFlushTimeMax when it stops.
// Owner: core loop.
//
//   every member:  Marks (when entries were applied), WriterRole (which member writes), AuditRunner (reads the backup back)
//   the writer:    TimelineWriter (chunks, heartbeats), CopyOrders (full copies), Housekeeper (merging, pruning)
//
// Healthy means that a restore with this member's URL and keys would now give the cluster's data: the last audit passed, the
// writer reports no problem, no write has been missing from the backup for kBehindLimit, and there is no rewind (lineage.h).
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "backup/live/audit_runner.h"
#include "backup/live/copy_orders.h"
#include "backup/live/housekeeper.h"
#include "backup/live/timeline_writer.h"
#include "backup/live/writer_role.h"
#include "base/metrics.h"
#include "member/backup_service.h"

namespace backup {

// A full copy is due after this time, or when the log since the last one exceeds both that copy's size and the minimum.
inline constexpr auto kCopyInterval = std::chrono::hours(24);
inline constexpr uint64_t kBytesBetweenCopiesMin = 512u << 20;
inline constexpr auto kCopyRetry = std::chrono::seconds(60), kFirstCopyRetry = std::chrono::seconds(5);
// The pause after a repair doubles while repairs follow each other, so that a failing store does not get endless full copies.
inline constexpr auto kRepairPauseMin = std::chrono::seconds(2), kRepairPauseMax = std::chrono::seconds(600);
inline constexpr auto kBehindLimit = std::chrono::seconds(10);
// After a start, the state says for at most this long that the first check is still to come.
inline constexpr auto kStartingTimeMax = std::chrono::seconds(30);
inline constexpr auto kFlushTimeMax = std::chrono::seconds(3);

class BackupScheduler final : public member::BackupService {
 public:
  // Separate threads, so that a long copy or merge delays neither chunks nor audits.
  struct Workers {
    std::unique_ptr<IoWorker> chunks, bulk, audit;
  };
  struct Setup {
    io::Disk& disk;
    base::Worker& helper;  // writes the mark file
    base::metrics::Registry& registry;
    std::string wal_dir, mark_file;
    base::Duration keep;  // 0: forever
    base::Duration election_timeout;
    uint64_t chunk_memory_bytes;  // a longer chunk is streamed from the WAL
  };

  BackupScheduler(std::unique_ptr<LocalMember> member, Workers workers, const Setup& setup);
  BackupScheduler(const BackupScheduler&) = delete;
  BackupScheduler& operator=(const BackupScheduler&) = delete;

  void start();
  // Writes the applied entries that the backup lacks, whether or not this member is the writer, and then runs `done`. Call
  // once.
  void stop(std::function<void()> done);
  // After stop(): a thread is still blocked on the storage, possibly forever.
  bool is_stuck() const { return !workers_.chunks->idle() || !workers_.bulk->idle() || !workers_.audit->idle(); }

  std::optional<browsepb::BackupState> state() override { return health(); }
  base::Result<std::string> answer(std::string_view message) override;

 private:
  using Gauge = base::metrics::Single<base::metrics::Gauge>;

  void tick();
  void update_reach();
  void update_role();
  void record_leadership();

  void copy_if_due();
  void finish_copy(const TimelineId& timeline, const base::Result<CopyInfo>& copy);
  void audit_if_due();
  void on_audit(const AuditRequest& request, const AuditResult& result);
  void repair(const AuditResult& result);
  void restart_timeline(const base::Status& reason);
  void pause_repairs();

  std::string problem() const;
  const std::optional<Rewind>& rewind() const { return writer_.rewind() ? writer_.rewind() : audited_rewind_; }
  browsepb::BackupState health();
  void log_rewind();
  void log_lag();
  void refresh_metrics();

  void flush();
  bool is_flushed() const;
  void finish_stop();

  const std::unique_ptr<LocalMember> member_;
  const Workers workers_;
  base::metrics::Registry& registry_;
  const base::Duration election_timeout_;
  Gauge healthy_, is_writer_, behind_, newest_write_, last_check_, rewound_;
  base::metrics::Single<base::metrics::Counter> failures_;

  Marks marks_;
  WriterRole role_;
  TimelineWriter writer_;
  CopyOrders copies_;
  Housekeeper housekeeper_;
  AuditRunner audits_;
  ForeignTimeline conflicting_timeline_;

  base::TimerId timer_ = base::kNoTimer;
  bool is_writing_ = false;
  std::optional<base::Instant> wrote_at_;  // the last tick as the writer
  base::Index reach_;                      // the chunks hold all entries up to here, as far as this member knows
  int64_t newest_write_ms_ = 0;            // when entry reach_ was applied; 0: unknown
  std::optional<TimelineId> timeline_;     // the one that this member writes or wrote last

  base::Instant next_copy_{}, next_repair_{};
  base::Duration repair_pause_{kRepairPauseMin};
  bool copies_locally_ = false;
  base::Index verified_copy_;
  base::Status copy_failure_;

  browsepb::BackupState restorable_;  // only the range and the plain folders, from the last audit
  std::optional<Rewind> audited_rewind_;
  bool is_rewind_logged_ = false;
  std::optional<base::Instant> problem_since_;
  base::Instant starting_until_{}, had_leader_at_{};
  int64_t log_lag_at_ms_ = to_ms(kBehindLimit);

  // From the last tick as the leader: by this time, the cluster had committed nothing after this entry.
  struct Leadership {
    base::Instant seen_at;
    int64_t unix_ms = 0;
    base::Index committed;
  };
  std::optional<Leadership> last_leadership_;
  bool stopping_ = false, finishes_copy_ = false;
  base::Index flush_target_;
  base::Instant flush_deadline_{};
  std::function<void()> on_stopped_;
};

}  // namespace backup
