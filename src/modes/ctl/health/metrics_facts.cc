#include "modes/ctl/health/metrics_facts.h"

#include <algorithm>
#include <cmath>
#include <cstdlib>
#include <string>

#include "base/bytes.h"
#include "base/text/split.h"
#include "modes/ctl/print/readable.h"

namespace ctl {
namespace {

// One line of the page: name{label="value",...} number
struct MetricSample {
  std::string_view name, labels;
  double value = 0;

  std::string label(const std::string& label_name) const {
    const size_t at = labels.find(label_name + "=\"");
    if (at == std::string_view::npos) return {};
    const std::string_view rest = labels.substr(at + label_name.size() + 2);
    return std::string(rest.substr(0, rest.find('"')));
  }
  uint64_t id(const std::string& label_name) const { return base::parse_hex(label(label_name)).value_or(0); }
  // The page comes from outside: its numbers may be negative, huge or NaN.
  uint64_t count() const { return value > 0 ? static_cast<uint64_t>(std::min(value, 1e17)) : 0; }
};

void add_bucket(const MetricSample& sample, browsepb::Latencies& latencies) {
  constexpr double kBoundSecondsMax = 1e6;
  const double bound = std::strtod(sample.label("le").c_str(), nullptr);
  latencies.set_count(std::max(latencies.count(), sample.count()));
  if (bound > 0 && bound < kBoundSecondsMax) {
    browsepb::Latencies::Bucket& bucket = *latencies.add_buckets();
    bucket.set_bound_us(std::llround(bound * 1e6));
    bucket.set_count(sample.count());
  }
}

void add_sample(const MetricSample& sample, MetricsFacts& facts) {
  browsepb::MemberState& state = facts.state;
  const bool is_set = sample.value > 0;
  if (sample.name == "etcd_server_id" && is_set) facts.member_id = sample.id("server_id");
  if (sample.name == "etcd_server_go_version") facts.compiler = sample.label("server_go_version");
  if (sample.name == "etcd_server_release") {
    state.set_release(static_cast<uint32_t>(std::strtoul(sample.label("release").c_str(), nullptr, 10)));
  }
  if (sample.name == "process_start_time_seconds") facts.started_at = sample.value;
  if (sample.name == "etcd_server_has_leader") facts.has_leader = is_set;
  if (sample.name == "etcd_server_is_learner") facts.is_learner = is_set;
  if (sample.name == "etcd_server_quota_backend_bytes") facts.quota_bytes = static_cast<int64_t>(sample.count());
  if (sample.name == "etcd_network_known_peers" && is_set) facts.known_members.push_back(sample.id("Remote"));
  if (sample.name == "etcd_network_active_peers") {
    state.set_peers_known(true);
    if (is_set) state.add_connected_peers(sample.id("Remote"));
  }
  if (sample.name == "etcd_disk_wal_fsync_duration_seconds_bucket") add_bucket(sample, *state.mutable_wal_syncs());
  if (sample.name == "etcd_disk_backend_commit_duration_seconds_bucket") add_bucket(sample, *state.mutable_commits());
  if (sample.name == "process_open_fds") state.set_open_fds(sample.count());
  if (sample.name == "process_max_fds") state.set_max_fds(sample.count());
}

}  // namespace

MetricsFacts parse_metrics_facts(std::string_view page) {
  MetricsFacts facts;
  for (const std::string_view line : base::split(page, '\n')) {
    const size_t name_end = line.find_first_of("{ "), value_at = line.rfind(' ');
    if (line.starts_with('#') || value_at == std::string_view::npos) continue;
    const double value = std::strtod(std::string(line.substr(value_at)).c_str(), nullptr);
    add_sample({line.substr(0, name_end), line.substr(name_end, value_at - name_end), value}, facts);
  }
  return facts;
}

std::string release_text(const browsepb::MemberState& state, std::string_view compiler) {
  if (state.release() != 0) return "C++ " + std::to_string(state.release());
  const std::string version = escape_name(state.status().version());
  if (compiler.starts_with("go")) return version.empty() ? "Go" : "Go " + version;
  return version.empty() ? "unknown" : version;
}

std::optional<double> quantile(const browsepb::Latencies& latencies, double fraction) {
  if (latencies.count() == 0 || latencies.buckets().empty()) return std::nullopt;
  int64_t bound_us = 0;  // beyond the last bound, that bound is the best estimate
  for (const browsepb::Latencies::Bucket& bucket : latencies.buckets()) {
    bound_us = bucket.bound_us();
    if (static_cast<double>(bucket.count()) >= fraction * static_cast<double>(latencies.count())) break;
  }
  return static_cast<double>(bound_us) / 1e6;
}

}  // namespace ctl
