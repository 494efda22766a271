#include "cluster/config_limits.h"

#include <algorithm>

#include "base/log.h"

namespace cluster {
namespace {

using base::Status;
using base::log::duration_text;

constexpr Duration kCheckIntervalMin = std::chrono::milliseconds(100);  // of comparisons between members
constexpr Duration kPingIntervalMin = std::chrono::seconds(1);          // as grpc-go
constexpr Duration kPingTimeoutMin = std::chrono::milliseconds(100);
// Two such requests fit into each later container: a peer frame, a database page and a backup entry.
constexpr uint64_t kMessageBytesMax = 256u << 20;

// Negative durations keep their sign: each user of the value has its own default for them.
void clamp_durations(Config& config) {
  for (Duration* duration :
       {&config.raft_read_timeout, &config.raft_write_timeout, &config.backend_batch_interval,
        &config.compaction_sleep_interval, &config.auto_compaction_period, &config.grpc_keepalive_min_time,
        &config.grpc_keepalive_interval, &config.grpc_keepalive_timeout, &config.watch_progress_notify_interval,
        &config.warning_apply_duration, &config.warning_unary_request_duration, &config.corrupt_check_time,
        &config.compact_hash_check_time, &config.downgrade_check_time, &config.discovery.dial_timeout,
        &config.discovery.request_timeout, &config.discovery.keepalive_time, &config.discovery.keepalive_timeout}) {
    *duration = std::clamp(*duration, -base::kDurationMax, base::kDurationMax);
  }
}

void default_if_zero(uint64_t& value, uint64_t default_value, const char* msg, const char* given_field,
                     const char* updated_field) {
  if (value != 0) return;
  base::log::info(msg, {{given_field, value}, {updated_field, default_value}});
  value = default_value;
}

// Raises ping and check intervals so short that they would keep the member busy, or close every connection.
void clamp_intervals(Config& config) {
  // A value of 0 or less disables the pings, or their timeout.
  Duration& interval = config.grpc_keepalive_interval;
  Duration& timeout = config.grpc_keepalive_timeout;
  interval = interval.count() <= 0 ? base::kDurationMax : std::max(interval, kPingIntervalMin);
  timeout = timeout.count() <= 0 ? base::kDurationMax : std::max(timeout, kPingTimeoutMin);
  if (config.corrupt_check_time.count() > 0) config.corrupt_check_time = std::max(config.corrupt_check_time, kCheckIntervalMin);
  config.compact_hash_check_time = std::max(config.compact_hash_check_time, kCheckIntervalMin);
}

}  // namespace

Status enforce_limits(Config& config) {
  const Duration period = config.auto_compaction_period;
  if (period.count() < 0 || config.auto_compaction_revisions < 0 || (period.count() > 0 && period < kCompactionPeriodMin)) {
    return Status(base::Code::kInvalidArgument, "--auto-compaction-retention must be 0 or at least " +
                                                    duration_text(kCompactionPeriodMin.count()) + " (set to " +
                                                    config.auto_compaction_retention_text + ")");
  }
  if (config.db_file_interval.count() < 0) return {base::Code::kInvalidArgument, "--db-file-interval must not be negative"};
  config.db_file_interval = std::min(config.db_file_interval, base::kDurationMax);
  clamp_durations(config);
  clamp_intervals(config);
  const Config defaults;
  default_if_zero(config.snapshot_count, defaults.snapshot_count, "updating snapshot-count to default", "given-snapshot-count",
                  "updated-snapshot-count");
  default_if_zero(config.snapshot_catchup_entries, defaults.snapshot_catchup_entries,
                  "updating snapshot catch-up entries to default", "given-snapshot-catchup-entries",
                  "updated-snapshot-catchup-entries");
  if (config.max_concurrent_streams == 0) config.max_concurrent_streams = defaults.max_concurrent_streams;
  constexpr uint64_t kRequestBytesMax = kMessageBytesMax - kRequestOverheadBytes;
  if (config.max_request_bytes > kRequestBytesMax) {
    base::log::warn("--max-request-bytes exceeds the supported maximum; lowering it",
                    {{"given-max-request-bytes", config.max_request_bytes}, {"updated-max-request-bytes", kRequestBytesMax}});
    config.max_request_bytes = kRequestBytesMax;
  }
  constexpr uint64_t kMegabytesMax = UINT64_MAX >> 20;
  config.bootstrap_defrag_threshold_megabytes = std::min(config.bootstrap_defrag_threshold_megabytes, kMegabytesMax);
  const auto seconds_max = static_cast<uint64_t>(std::chrono::duration_cast<std::chrono::seconds>(base::kDurationMax).count());
  config.auth_token_ttl_s = std::min(config.auth_token_ttl_s, seconds_max);
  return {};
}

}  // namespace cluster
