// Automatic compaction: --auto-compaction-mode and --auto-compaction-retention. Every member samples revisions; only the leader
// compacts. CompactionPlan is the pure schedule; AutoCompactor waits, proposes and logs. Owner: core loop.
// Source: feature map 4 (flags).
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

class CompactionPlan {
 public:
  // `retention`: nanoseconds in periodic mode, revisions in revision mode.
  CompactionPlan(cluster::CompactionMode mode, int64_t retention, base::Instant now);

  // Samples `revision`. due() follows after check_interval().
  void begin_wait(base::Instant now, int64_t revision);
  base::Duration check_interval() const;
  // The revision to compact at, if a compaction is due. `revision`: the current one.
  std::optional<int64_t> due(base::Instant now, int64_t revision, bool is_leader) const;
  // The highest revision that the retention allows to compact at, whatever the schedule; 0 or less: none.
  int64_t expired_revision(base::Instant now, int64_t revision) const;
  // The compaction is done, by us or by a client. After a failure this is not called, so the next check retries.
  void compacted(base::Instant now, int64_t revision) { last_compaction_ = {now, revision}; }

 private:
  struct Sample {
    base::Instant at;
    int64_t revision;
  };
  bool is_expired(const Sample& sample, base::Instant now) const { return now - sample.at > base::Duration(retention_); }
  // The time between two periodic compactions.
  base::Duration spacing() const;

  const bool is_periodic_;
  const int64_t retention_;
  std::deque<Sample> samples_;  // oldest first; empty in revision mode
  Sample last_compaction_;      // before the first one: revision 0, at the time of construction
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
