#include "modes/ctl/health/metrics_facts.h"

#include <doctest/doctest.h>

#include "api/usage.h"

TEST_CASE("metrics facts: identity, connections and quantiles") {
  const ctl::MetricsFacts facts = ctl::parse_metrics_facts(R"(# HELP etcd_server_has_leader 1 or 0
etcd_server_has_leader 1
etcd_server_id{server_id="a1"} 1
etcd_server_quota_backend_bytes 2.147483648e+09
etcd_network_known_peers{Local="a1",Remote="b2"} 1
etcd_network_known_peers{Local="a1",Remote="c3"} 1
etcd_network_active_peers{Local="a1",Remote="b2"} 0
etcd_network_active_peers{Local="a1",Remote="c3"} 1
etcd_disk_wal_fsync_duration_seconds_bucket{le="0.001"} 90
etcd_disk_wal_fsync_duration_seconds_bucket{le="0.002"} 98
etcd_disk_wal_fsync_duration_seconds_bucket{le="0.004"} 99
etcd_disk_wal_fsync_duration_seconds_bucket{le="+Inf"} 100
etcd_disk_backend_commit_duration_seconds_bucket{le="+Inf"} 0
process_open_fds NaN
truncated{)");
  CHECK(facts.member_id == 0xa1);
  CHECK(facts.has_leader);
  CHECK(facts.quota_bytes == 2147483648);
  CHECK(facts.known_members == std::vector<uint64_t>{0xb2, 0xc3});
  REQUIRE(facts.state.connected_peers_size() == 1);
  CHECK(facts.state.connected_peers(0) == 0xc3);
  CHECK(facts.state.open_fds() == 0);
  CHECK(ctl::quantile(facts.state.wal_syncs(), 0.5) == 0.001);
  CHECK(ctl::quantile(facts.state.wal_syncs(), 0.99) == 0.004);
  CHECK(ctl::quantile(facts.state.wal_syncs(), 1) == 0.004);
  CHECK(!ctl::quantile(facts.state.commits(), 0.99));
  CHECK(ctl::parse_metrics_facts("404 page not found\n").member_id == 0);
}

TEST_CASE("usage: the part of a key") {
  using api::usage_part;
  CHECK(usage_part("/registry/pods/default/a", 0, 0) == "/registry/pods/");
  CHECK(usage_part("/registry/example.com/widgets/a/b", 0, 0) == "/registry/example.com/widgets/");
  CHECK(usage_part("/registry/services/specs/a/b", 10, 0) == "/registry/services/specs/");
  CHECK(usage_part("/registry/x", 0, 0) == "/registry/");
  CHECK(usage_part("/registry/pods/default/a", 15, 0) == "/registry/pods/default/");
  CHECK(usage_part("/registry/pods/default/a", 0, 1) == "/registry/");
  CHECK(usage_part("a/b/c", 0, ~0ull) == "a/b/");
  CHECK(usage_part("a", 0, 0).empty());
}
