// Fills a member's History from the metrics that it keeps anyway, and from its view of the cluster. Both are polled, so
// requests pay nothing; a change that is undone between two polls is missed. Owner: core loop.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "base/clock.h"
#include "member/activity/activity_log.h"
#include "member/activity/cluster_events.h"

namespace cluster {
struct Config;
class Membership;
}  // namespace cluster

namespace member {

class Alarms;
class Consensus;
struct Environment;
class Maintainer;
class SelfRepair;

// The 99th percentile of the observations between two readings of a histogram, interpolated within its bucket as by Prometheus;
// 0 if there were none. `bounds` are in seconds. A reading has a count for each bound and one for +Inf, or is empty if all are
// 0.
uint32_t p99_us_between(std::span<const double> bounds, std::span<const uint64_t> before, std::span<const uint64_t> after);

class ActivityRecorder {
 public:
  static constexpr base::Duration kPollInterval = std::chrono::milliseconds(250);

  struct Parts {
    const cluster::Config& config;
    const Environment& environment;
    const Consensus& consensus;
    const cluster::Membership& membership;
    const Alarms& alarms;
    const Maintainer& maintainer;
    const SelfRepair& repair;
    std::function<uint64_t()> db_size_bytes;
    // Of the current term. Consensus::leader() follows a new term only at the next turn.
    std::function<base::NodeId()> leader;
  };

  // `history` outlives this, and the core loop does not run once this is gone.
  ActivityRecorder(Parts parts, ActivityLog& activity) : parts_(std::move(parts)), activity_(activity) {}

  void start();
  // Changes of the cluster are recorded from now on. Earlier ones are old entries that the member catches up with.
  void on_ready();
  // `damage`: why the member closes for a repair; empty: it does not.
  void stop(const std::string& damage);

  historypb::MemberHistory report(base::Duration range);

 private:
  // Bucket counts since the node was opened.
  struct Reading {
    base::Instant at{};
    std::vector<uint64_t> reads, writes, syncs;
    uint64_t failures = 0;
  };

  base::Instant now() const;
  void poll();
  void record_repairs();
  void record_own_pause();
  void record_changes();
  ClusterView current_view();
  void measure_process();
  Reading read_metrics() const;
  // From the last reading to `reading`; nullopt if that is too short for a rate, or the process was suspended meanwhile.
  std::optional<ActivityLog::Sample> sample_until(const Reading& reading) const;
  void finish_sample();

  const Parts parts_;
  ActivityLog& activity_;
  bool is_running_ = false;
  Reading last_;
  std::optional<ClusterView> view_;  // nullopt: not ready yet
  base::Instant viewed_at_{};
  base::Instant reconnected_by_{};  // after a pause of this process
  std::set<base::NodeId> ever_reached_;
  uint64_t repairs_recorded_ = 0;

  bool is_process_measured_ = false;  // for the current sample
  std::optional<base::Instant> measured_at_;
  double cpu_seconds_ = 0;
  uint32_t memory_kib_ = 0, cpu_permille_ = 0;
};

}  // namespace member
