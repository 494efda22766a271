#include "cluster/config_limits.h"

#include <doctest/doctest.h>

#include <functional>

#include "base/log.h"

using base::Duration;
using base::kDurationMax;
using cluster::Config;

namespace {

// The defaults with one change, as a member would run with them.
base::Result<Config> started(const std::function<void(Config&)>& change) {
  base::log::set_level(base::log::Level::kFatal);
  Config config = Config::defaults();
  change(config);
  if (base::Status status = cluster::check_start(config); !status.ok()) return status;
  return config;
}

// Every field that takes a duration from the command line or the file.
constexpr Duration Config::* kDurations[] = {&Config::raft_read_timeout,       &Config::raft_write_timeout,
                                             &Config::backend_batch_interval,  &Config::compaction_sleep_interval,
                                             &Config::grpc_keepalive_min_time, &Config::grpc_keepalive_interval,
                                             &Config::grpc_keepalive_timeout,  &Config::watch_progress_notify_interval,
                                             &Config::warning_apply_duration,  &Config::warning_unary_request_duration,
                                             &Config::corrupt_check_time,      &Config::compact_hash_check_time,
                                             &Config::downgrade_check_time};

}  // namespace

TEST_CASE("limits: three times any duration still fits into the clock") {
  for (const Duration end : {Duration::min(), Duration(-1), Duration(0), Duration(1), Duration::max()}) {
    CAPTURE(end.count());
    for (const auto field : kDurations) {
      const auto config = started([&](Config& c) { c.*field = end; });
      REQUIRE(config.ok());
      CHECK(std::chrono::abs((*config).*field) <= kDurationMax);
    }
  }
  CHECK(kDurationMax < Duration::max() / 3);
}

TEST_CASE("limits: auto-compaction cannot remove history that writers still need") {
  struct Row {
    const char* mode;
    const char* retention;
    bool is_valid;
  };
  for (const Row& row : {Row{"periodic", "0", true}, Row{"periodic", "1s", true}, Row{"periodic", "2562047", true},
                         Row{"periodic", "5ns", false}, Row{"periodic", "999ms", false}, Row{"periodic", "-1h", false},
                         Row{"revision", "1", true}, Row{"revision", "5m", true}, Row{"revision", "-5m", false}}) {
    CAPTURE(std::string(row.mode) + " " + row.retention);
    const auto config = started([&](Config& c) {
      c.auto_compaction_mode_text = row.mode;
      c.auto_compaction_retention_text = row.retention;
    });
    CHECK(config.ok() == row.is_valid);
    if (!row.is_valid) {
      CHECK(config.status().text() ==
            "--auto-compaction-retention must be 0 or at least 1s (set to " + std::string(row.retention) + ")");
    }
  }
}

TEST_CASE("limits: pings and checks neither spin nor end every connection") {
  const auto tiny = started([](Config& c) {
    c.grpc_keepalive_interval = c.grpc_keepalive_timeout = c.corrupt_check_time = c.compact_hash_check_time = Duration(1);
  });
  REQUIRE(tiny.ok());
  CHECK(tiny->grpc_keepalive_interval == std::chrono::seconds(1));
  CHECK(tiny->grpc_keepalive_timeout == std::chrono::milliseconds(100));
  CHECK(tiny->corrupt_check_time == std::chrono::milliseconds(100));
  CHECK(tiny->compact_hash_check_time == std::chrono::milliseconds(100));
  const auto off = started([](Config& c) { c.grpc_keepalive_interval = c.grpc_keepalive_timeout = Duration(0); });
  REQUIRE(off.ok());
  CHECK(off->grpc_keepalive_interval == kDurationMax);
  CHECK(off->grpc_keepalive_timeout == kDurationMax);
  CHECK(off->corrupt_check_time.count() == 0);
}

TEST_CASE("limits: numbers at their bounds") {
  const auto zero = started([](Config& c) {
    c.snapshot_count = c.snapshot_catchup_entries = c.max_concurrent_streams = 0;
    c.max_request_bytes = 0;
  });
  REQUIRE(zero.ok());
  CHECK(zero->snapshot_count == 10000);
  CHECK(zero->snapshot_catchup_entries == 5000);
  CHECK(zero->max_concurrent_streams == UINT32_MAX);
  const auto most = started(
      [](Config& c) { c.max_request_bytes = c.bootstrap_defrag_threshold_megabytes = c.auth_token_ttl_s = UINT64_MAX; });
  REQUIRE(most.ok());
  CHECK(most->max_request_bytes + cluster::kRequestOverheadBytes == 256u << 20);
  CHECK(most->bootstrap_defrag_threshold_megabytes == UINT64_MAX / 1024 / 1024);
  CHECK(std::chrono::seconds(most->auth_token_ttl_s) <= kDurationMax);
}
