#include "cluster/config.h"

#include <algorithm>
#include <thread>

#include "base/log.h"
#include "base/os/cgroup.h"
#include "base/text/quote.h"
#include "base/text/size_text.h"
#include "cluster/default_host.h"
#include "cluster/version.h"
#include "net/resolve.h"

namespace cluster {
namespace {

using base::Code;
using base::Result;
using base::Status;
using base::flags::quote;
using base::flags::quote_list;
using base::log::duration_text;

constexpr auto kResolveWait = std::chrono::seconds(30), kResolveRetry = std::chrono::seconds(1);

Status invalid(std::string text) { return Status(Code::kInvalidArgument, std::move(text)); }

// --- who forms the first cluster ---------------------------------------------------------------------------------------------

Result<std::string> resolve_with_system(const std::string& host_port) {
  const Result<net::HostPort> parts = net::split_host_port(host_port);
  if (!parts.ok()) return parts.status();
  const Result<net::Addresses> addresses = net::resolve_blocking(parts->host);
  if (!addresses.ok()) return addresses.status();
  const std::string host = addresses->front().to_string();  // IPv4 before IPv6, as Go's ResolveTCPAddr prefers
  return (addresses->front().is_v6() ? "[" + host + "]" : host) + ":" + parts->port;
}

// "scheme://address" with names replaced; localhost and sockets stay. Names that do not resolve are asked for again, for DNS
// may come up after us.
Result<std::string> resolved(const net::Url& url, const ResolveHost& resolve) {
  const std::string fixed = url.scheme + "://";
  if (url.is_unix() || url.hostname() == "localhost") return url.text;
  if (net::is_ip(url.hostname()) && resolve == nullptr) {
    const Result<std::string> canonical = resolve_with_system(url.host);
    return canonical.ok() ? fixed + *canonical : url.text;
  }
  const auto give_up = std::chrono::steady_clock::now() + kResolveWait;
  for (;;) {
    const Result<std::string> address = resolve == nullptr ? resolve_with_system(url.host) : resolve(url.host);
    if (address.ok()) {
      base::log::info("resolved URL Host", {{"url", url.text}, {"host", url.host}, {"resolved-addr", *address}});
      return fixed + *address;
    }
    base::log::warn("failed to resolve URL Host", {{"url", url.text}, {"host", url.host}, {"error", address.status()}});
    if (resolve != nullptr || std::chrono::steady_clock::now() >= give_up) {
      return invalid("failed to resolve " + quote(url.text) + " (" + std::string(address.status().text()) + ")");
    }
    std::this_thread::sleep_for(kResolveRetry);
  }
}

// Why the two sorted lists do not mean the same; empty when they do. URLs that are in both are not looked up.
Result<std::string> difference(const net::Urls& a, const net::Urls& b, const ResolveHost& resolve) {
  if (a.size() != b.size()) return "len(" + quote_list(net::texts(a)) + ") != len(" + quote_list(net::texts(b)) + ")";
  net::Urls only_a, only_b;
  std::set_difference(a.begin(), a.end(), b.begin(), b.end(), std::back_inserter(only_a));
  std::set_difference(b.begin(), b.end(), a.begin(), a.end(), std::back_inserter(only_b));
  std::vector<std::string> left, right;
  for (const auto& [from, to] : {std::pair{&only_a, &left}, std::pair{&only_b, &right}}) {
    for (const net::Url& url : *from) {
      Result<std::string> address = resolved(url, resolve);
      if (!address.ok()) return address.status();
      to->push_back(std::move(address).value());
    }
    std::sort(to->begin(), to->end());
  }
  for (size_t i = 0; i < left.size(); ++i) {
    if (left[i] != right[i]) return "resolved urls: " + quote(left[i]) + " != " + quote(right[i]);
  }
  return std::string();
}

net::Urls sorted(net::Urls urls) {
  std::sort(urls.begin(), urls.end());
  return urls;
}

}  // namespace

// --- the configuration -------------------------------------------------------------------------------------------------------

Config Config::defaults() {
  Config config;
  const net::Urls peer = net::parse_url_list(kDefaultPeerUrl).value(), client = net::parse_url_list(kDefaultClientUrl).value();
  config.listen_peer_urls = config.advertise_peer_urls = peer;
  config.listen_client_urls = config.advertise_client_urls = client;
  config.initial_cluster = initial_cluster_from_name(config, config.name);
  return config;
}

std::string initial_cluster_from_name(const Config& config, std::string_view name) {
  std::string out;
  for (const net::Url& url : config.advertise_peer_urls) {
    out += (out.empty() ? "" : ",") + std::string(name.empty() ? kDefaultName : name) + "=" + url.text;
  }
  return out;
}

void finish(Config& config) {
  const std::string default_cluster = std::string(kDefaultName) + "=" + std::string(kDefaultPeerUrl);
  Result<std::string> host = std::string();
  // A member that listens on all addresses and has the default advertised URL advertises the host's address instead.
  const auto announce = [&](net::Urls& advertised, const net::Urls& listened, std::string_view unchanged) {
    const bool is_default = advertised.size() == 1 && advertised[0].text == unchanged;
    if (!is_default || listened.empty() || listened[0].hostname() != "0.0.0.0") return false;
    host = default_host();
    if (!host.ok()) return false;
    Result<net::Url> url = net::parse_url(advertised[0].scheme + "://" + *host + ":" + listened[0].port());
    if (!url.ok()) return false;
    advertised[0] = std::move(url).value();
    return true;
  };
  bool used = announce(config.advertise_peer_urls, config.listen_peer_urls, kDefaultPeerUrl);
  if (config.name != kDefaultName && config.initial_cluster == default_cluster) {
    config.initial_cluster = initial_cluster_from_name(config, config.name);
  }
  used = announce(config.advertise_client_urls, config.listen_client_urls, kDefaultClientUrl) || used;
  if (used && host.ok()) base::log::info("detected default host for advertise", {{"host", *host}});
  if (!host.ok()) base::log::info("failed to detect default host", {{"error", host.status()}});
  if (config.data_dir.empty()) {
    config.data_dir = config.name + ".etcd";
    base::log::warn("'data-dir' was empty; using default", {{"data-dir", config.data_dir}, base::log::hidden()});
  }
}

Result<std::string> urls_difference(const net::Urls& a, const net::Urls& b, const ResolveHost& resolve) {
  return difference(sorted(a), sorted(b), resolve);
}

bool wants_discovery(const Config& config) {
  return !config.discovery.endpoints.empty() || !config.discovery_srv.empty() || !config.discovery.v2_url.empty();
}

namespace {

void log_limits(const Config& config) {
  if (config.max_request_bytes > kRequestBytesRecommendedMax) {
    base::log::warn("exceeded recommended request limit",
                    {{"max-request-bytes", config.max_request_bytes},
                     {"max-request-size", base::size_text(config.max_request_bytes)},
                     {"recommended-request-bytes", kRequestBytesRecommendedMax},
                     {"recommended-request-size", base::size_text(kRequestBytesRecommendedMax)}});
  }
  constexpr std::string_view kName = "v3-applier";
  const int64_t quota = config.quota_backend_bytes;
  if (quota < 0) {
    base::log::info("disabled backend quota", {{"quota-name", kName}, {"quota-size-bytes", quota}});
    return;
  }
  const int64_t bytes = quota == 0 ? kQuotaBytesDefault : quota;
  const std::string size = base::size_text(static_cast<uint64_t>(bytes));
  if (bytes > kQuotaBytesMax) {
    base::log::warn("quota exceeds the maximum value", {{"quota-name", kName},
                                                        {"quota-size-bytes", bytes},
                                                        {"quota-size", size},
                                                        {"quota-maximum-size-bytes", kQuotaBytesMax},
                                                        {"quota-maximum-size", base::size_text(kQuotaBytesMax)}});
  }
  base::log::info(quota == 0 ? "enabled backend quota with default value" : "enabled backend quota",
                  {{"quota-name", kName}, {"quota-size-bytes", bytes}, {"quota-size", size}});
}

}  // namespace

void log_start(const Config& c, bool member_initialized, const net::UrlsMap& members) {
  using base::log::Field;
  const auto list = [](const std::set<std::string>& set) { return std::vector<std::string>(set.begin(), set.end()); };
  const auto text = [](Duration duration) { return duration_text(duration.count()); };
  const int64_t quota = c.quota_backend_bytes == 0 ? kQuotaBytesDefault : c.quota_backend_bytes;
  const Duration heartbeat = std::chrono::milliseconds(c.heartbeat_ms);
  const int64_t retention =
      c.auto_compaction_mode == CompactionMode::kPeriodic ? c.auto_compaction_period.count() : c.auto_compaction_revisions;
  std::string endpoints;
  for (const std::string& endpoint : c.discovery.endpoints) endpoints += (endpoints.empty() ? "" : ",") + endpoint;
  base::log::info("starting an etcd server", {{"etcd-version", kVersion},
                                              {"release", kRelease},
                                              {"git-sha", git_sha()},
                                              {"go-version", compiler_text()},
                                              {"go-os", os_name()},
                                              {"go-arch", architecture()},
                                              {"max-cpu-set", base::usable_cpus()},
                                              {"max-cpu-available", base::affinity_cpus()},
                                              {"member-initialized", member_initialized},
                                              {"name", c.name},
                                              {"data-dir", c.data_dir},
                                              {"wal-dir", c.wal_dir},
                                              {"wal-dir-dedicated", c.wal_dir},
                                              {"member-dir", c.member_dir()},
                                              {"force-new-cluster", c.force_new_cluster},
                                              {"heartbeat-interval", text(heartbeat)},
                                              {"election-timeout", text(heartbeat * c.election_ticks())},
                                              {"initial-election-tick-advance", c.initial_election_tick_advance},
                                              {"snapshot-count", c.snapshot_count},
                                              {"max-wals", c.max_wals},
                                              {"max-snapshots", c.max_snapshots},
                                              {"snapshot-catchup-entries", c.snapshot_catchup_entries},
                                              {"initial-advertise-peer-urls", net::texts(c.advertise_peer_urls)},
                                              {"listen-peer-urls", net::texts(c.listen_peer_urls)},
                                              {"advertise-client-urls", net::texts(c.advertise_client_urls)},
                                              {"listen-client-urls", net::texts(c.listen_client_urls)},
                                              {"listen-metrics-urls", net::texts(c.listen_metrics_urls)},
                                              {"local-address", ""},
                                              {"cors", list(c.cors)},
                                              {"host-whitelist", list(c.host_whitelist)},
                                              {"initial-cluster", net::urls_map_text(members)},
                                              {"initial-cluster-state", c.initial_cluster_state},
                                              {"initial-cluster-token", member_initialized ? "" : c.initial_cluster_token},
                                              {"quota-backend-bytes", quota},
                                              {"max-request-bytes", c.max_request_bytes},
                                              {"max-concurrent-streams", c.max_concurrent_streams},
                                              {"pre-vote", c.pre_vote},
                                              {"feature-gates", c.feature_gates.text()},
                                              {"initial-corrupt-check", c.feature_gates.enabled(Feature::kInitialCorruptCheck)},
                                              {"corrupt-check-time-interval", text(c.corrupt_check_time)},
                                              {"compact-check-time-interval", text(c.compact_hash_check_time)},
                                              {"auto-compaction-mode", c.auto_compaction_mode_text},
                                              Field::duration("auto-compaction-retention", retention),
                                              Field::duration("auto-compaction-interval", retention),
                                              {"discovery-token", c.discovery.token},
                                              {"discovery-endpoints", endpoints},
                                              {"discovery-dial-timeout", text(c.discovery.dial_timeout)},
                                              {"discovery-request-timeout", text(c.discovery.request_timeout)},
                                              {"discovery-keepalive-time", text(c.discovery.keepalive_time)},
                                              {"discovery-keepalive-timeout", text(c.discovery.keepalive_timeout)},
                                              {"discovery-insecure-transport", c.discovery.insecure_transport},
                                              {"discovery-insecure-skip-tls-verify", c.discovery.insecure_skip_tls_verify},
                                              {"discovery-cert", c.discovery.cert},
                                              {"discovery-key", c.discovery.key},
                                              {"discovery-cacert", c.discovery.cacert},
                                              {"discovery-user", c.discovery.user},
                                              {"downgrade-check-interval", text(c.downgrade_check_time)},
                                              {"max-learners", c.max_learners},
                                              {"v2-deprecation", "write-only"}});
  if (member_initialized && wants_discovery(c)) {
    base::log::warn("discovery token is ignored since cluster already initialized; valid logs are found",
                    {{"wal-dir", c.effective_wal_dir()}});
  }
  log_limits(c);
}

}  // namespace cluster
