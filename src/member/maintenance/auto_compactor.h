// Automatic compaction: --auto-compaction-mode and --auto-compaction-retention. Every member samples revisions; only the leader
// compacts. CompactionPlan is the pure schedule; AutoCompactor waits, proposes and logs. Owner: core loop.
// Source: feature map 4 (flags); etcd server/etcdserver/api/v3compactor.
#pragma once

#include <deque>
#include <optional>

#include "base/clock.h"
#include "base/loop.h"
#include "base/status.h"
#include "cluster/config.h"
#include "member/consensus.h"

namespace mvcc {
class Store;
}

namespace member {

// Periodic mode: the revision is sampled ten times per period (ten times per hour for longer periods). The first compaction
// comes after a whole period, the next ones every period or every hour, at the revision of one period and one sample ago.
// Revision mode: every five minutes, `retention` revisions below the current one. No revision is compacted twice.
class CompactionPlan {
 public:
  static constexpr base::Duration kRevisionInterval = std::chrono::minutes(5);
  static constexpr base::Duration kPeriodicIntervalMax = std::chrono::hours(1);
  static constexpr int kSamplesPerInterval = 10;
  // A shorter interval would only waste CPU (etcd spins there, or divides by zero).
  static constexpr base::Duration kCheckIntervalMin = std::chrono::milliseconds(1);

  // `retention`: nanoseconds in periodic mode, revisions in revision mode.
  CompactionPlan(cluster::CompactionMode mode, int64_t retention, base::Instant now);

  // Samples `revision`. due() follows after check_interval().
  void begin_wait(int64_t revision);
  base::Duration check_interval() const { return check_interval_; }
  // The revision to compact at, if a compaction is due. `revision`: the current one.
  std::optional<int64_t> due(base::Instant now, int64_t revision, bool is_leader);
  // The highest revision that the retention allows to compact at, whatever the schedule; 0 or less: none.
  int64_t expired_revision(int64_t revision) const;
  // The compaction is done, by us or by a client. After a failure this is not called, so the next check retries.
  void compacted(base::Instant now, int64_t revision);

 private:
  const cluster::CompactionMode mode_;
  const int64_t retention_;
  const base::Duration check_interval_;
  const size_t samples_max_;            // samples to keep, so that the oldest is one period old
  base::Duration compaction_interval_;  // minimum time between compactions
  base::Instant last_compacted_at_;
  int64_t last_revision_ = 0;
  std::deque<int64_t> revisions_;
  int64_t last_dropped_ = 0;  // the newest sample that is older than a period
};

class AutoCompactor {
 public:
  static constexpr base::Duration kUrgentInterval = std::chrono::seconds(1);

  // All arguments outlive this.
  AutoCompactor(const cluster::Config& config, base::Loop& loop, const mvcc::Store& store, Consensus& consensus);
  void start();  // does nothing unless automatic compaction is configured
  void stop();
  // The store is full: compacts what the retention allows without waiting for the schedule, at most once per kUrgentInterval.
  void compact_urgently();

 private:
  void schedule_check();
  void check();
  void compact(int64_t revision, std::function<void()> done);
  void finish(int64_t revision, base::Instant started, const base::Status& status);

  base::Loop& loop_;
  const mvcc::Store& store_;
  Consensus& consensus_;
  const cluster::CompactionMode mode_;
  const int64_t retention_;
  CompactionPlan plan_;
  base::TimerId timer_ = base::kNoTimer;
  base::Instant next_urgent_{};  // max: an urgent compaction is being proposed
  bool stopped_ = false;
};

}  // namespace member
