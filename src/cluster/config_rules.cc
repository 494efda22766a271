// The checks that config.h declares, as tables of rules. Scripts match the texts, and the order of the rows decides which of
// several mistakes is reported, so both are part of the interface.
#include <absl/strings/ascii.h>
#include <absl/strings/str_join.h>

#include <algorithm>
#include <charconv>
#include <format>
#include <map>

#include "base/flags.h"
#include "base/log.h"
#include "base/text/quote.h"
#include "base/text/split.h"
#include "base/text/utf8.h"
#include "cluster/config.h"
#include "cluster/config_limits.h"
#include "cluster/descriptors.h"
#include "net/sys.h"
#include "net/tls/go_compat.h"

namespace cluster {
namespace {

using base::Result;
using base::Status;
using base::flags::quote;
using base::flags::quote_list;

// --- tables ---

// One row. All rows of a table are computed up front, so whatever has an effect belongs in `when_reached`.
struct Rule {
  Rule(Status result, std::function<void()> effect = nullptr) : status(std::move(result)), when_reached(std::move(effect)) {}
  Status status;
  std::function<void()> when_reached;  // runs unless an earlier row has failed
};

Status first_violation(std::initializer_list<Rule> table) {
  for (const Rule& rule : table) {
    if (rule.when_reached) rule.when_reached();
    if (!rule.status.ok()) return rule.status;
  }
  return {};
}

template <class... Values>
Status violation(std::format_string<const Values&...> text, const Values&... values) {
  return {base::Code::kInvalidArgument, std::format(text, values...)};
}

template <class... Values>
Status refuse_if(bool applies, std::format_string<const Values&...> text, const Values&... values) {
  return applies ? violation(text, values...) : Status();
}

Rule warn_if(bool applies, const char* text, const std::vector<base::log::Field>& fields = {}) {
  if (!applies) return Status();
  return {Status(), [text, fields] { base::log::write_fields(base::log::Level::kWarn, text, fields); }};
}

bool is_one_of(std::string_view text, std::initializer_list<std::string_view> choices) {
  return std::ranges::find(choices, text) != choices.end();
}

// --- URLs and TLS ---

Status for_each_url(std::initializer_list<net::Urls> lists, const std::function<Status(const net::Url&)>& rule) {
  for (const net::Urls& urls : lists) {
    for (const net::Url& url : urls) {
      if (Status status = rule(url); !status.ok()) return status;
    }
  }
  return {};
}

Status require_host(const net::Url& url, std::string_view complaint) {
  if (url.is_unix()) return {};
  const Result<net::HostPort> parts = net::split_host_port(url.host);
  return parts.ok() ? refuse_if(parts->host.empty(), "{} ({})", complaint, url.text) : parts.status();
}

Status require_listen_host(const net::Url& url) { return require_host(url, "expected IP in URL for binding"); }

Status require_advertised_hosts(std::string_view flag, const net::Urls& urls, std::string_view form) {
  const Status hosts = for_each_url({urls}, [](const net::Url& url) { return require_host(url, "unexpected empty host"); });
  return refuse_if(!hosts.ok(), "{} {} must be {} ({})", flag, quote(net::joined(urls)), form, hosts.text());
}

Status require_valid_port(const net::Url& url) { return url.is_unix() ? Status() : url.port_number().status(); }

Status require_known_tls_version(const std::string& version) {
  return refuse_if(!is_one_of(version, {"", "TLS1.2", "TLS1.3"}), "unexpected TLS version {} (must be one of: TLS1.2, TLS1.3)",
                   quote(version));
}

Status require_one_allow_list(const TlsConfig& tls) {
  return refuse_if(!tls.cert_file.empty() && !tls.allowed_cns.empty() && !tls.allowed_hostnames.empty(),
                   "AllowedCNs and AllowedHostnames are mutually exclusive (cns={}, hostnames={})", quote_list(tls.allowed_cns),
                   quote_list(tls.allowed_hostnames));
}

Rule log_as_peer_failure(const Status& status) {
  if (status.ok()) return status;
  return {status, [status] { base::log::error("creating peer listener failed", {{"error", status}, base::log::hidden()}); }};
}

Status check_listeners(const Config& c) {
  const auto require_peer_key = [&](const net::Url& url) {
    return refuse_if(url.is_tls() && !c.peer_tls.has_key_pair() && !c.peer_tls.auto_tls,
                     "cannot listen on TLS for {}: KeyFile and CertFile are not presented", url.address());
  };
  const auto require_client_key = [&](const net::Url& url) {
    return refuse_if(url.is_tls() && !c.client_tls.has_key_pair() && !c.client_tls.auto_tls,
                     "TLS key/cert (--cert-file, --key-file) must be provided for client url {} with HTTPS scheme", url.text);
  };
  const auto require_own_address = [&](const net::Url& url) {
    const bool is_any_port = !url.is_unix() && url.port() == "0";
    return refuse_if(!is_any_port && std::ranges::count(c.listen_client_urls, url.address(), &net::Url::address) > 0,
                     "cannot bind both --listen-client-urls and --listen-client-http-urls on the same url {}", url.text);
  };
  return first_violation({
      net::check_cipher_suites(c.cipher_suites),
      require_one_allow_list(c.peer_tls),
      require_one_allow_list(c.client_tls),
      log_as_peer_failure(for_each_url({c.listen_peer_urls}, require_peer_key)),
      for_each_url({c.listen_client_urls, c.listen_client_http_urls}, require_client_key),
      for_each_url({c.listen_client_http_urls}, require_own_address),
      refuse_if(std::ranges::any_of(c.listen_metrics_urls, &net::Url::is_tls) && !c.client_tls.has_key_pair(),
                "client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url"),
      log_as_peer_failure(for_each_url({c.listen_peer_urls}, require_valid_port)),
      for_each_url({c.listen_client_urls, c.listen_client_http_urls, c.listen_metrics_urls}, require_valid_port),
  });
}

// The members of `urls` that `others` lacks, each after `prefix`, as a sorted list with commas.
std::string urls_not_in(const net::Urls& urls, const net::Urls& others, const std::string& prefix = "") {
  std::set<std::string> rest;
  for (const net::Url& url : urls) rest.insert(prefix + url.text);
  for (const net::Url& url : others) rest.erase(prefix + url.text);
  return absl::StrJoin(rest, ",");
}

// `listed`: this member's URLs in --initial-cluster.
Status require_advertised_as_listed(const Config& c, const net::Urls& listed, const ResolveHost& resolve) {
  net::Urls advertised = c.advertise_peer_urls;
  std::ranges::sort(advertised);
  const Result<std::string> mismatch = urls_difference(advertised, listed, resolve);
  if (mismatch.ok() && mismatch->empty()) return {};
  const std::string why = mismatch.ok() ? *mismatch : std::string(mismatch.status().text());
  const std::string only_listed = urls_not_in(listed, advertised, c.name + "=");
  const std::string only_advertised = urls_not_in(advertised, listed);
  const std::string entry = net::urls_map_text({{c.name, c.advertise_peer_urls}});
  return first_violation({
      refuse_if(!only_listed.empty(), "--initial-cluster has {} but missing from --initial-advertise-peer-urls={} ({})",
                only_listed, net::joined(advertised), why),
      refuse_if(!only_advertised.empty(), "--initial-advertise-peer-urls has {} but missing from --initial-cluster={}",
                only_advertised, entry),
      violation("failed to resolve {} to match --initial-cluster={} ({})", net::joined(advertised), entry, why),
  });
}

// --- other settings ---

Status check_discovery(const Config& c) {
  const std::vector<std::string>& endpoints = c.discovery.endpoints;
  const bool sources[] = {!c.initial_cluster.empty(), !c.discovery_srv.empty(), !endpoints.empty(),
                          !c.discovery.v2_url.empty()};
  const auto is_blank = [](const std::string& text) { return absl::StripAsciiWhitespace(text).empty(); };
  return first_violation({
      refuse_if(!is_one_of(c.initial_cluster_state, {"new", "existing", "auto"}), "unexpected clusterState {}",
                quote(c.initial_cluster_state)),
      refuse_if(c.is_auto() && wants_discovery(c),
                "--initial-cluster-state auto needs --initial-cluster and cannot be combined with discovery"),
      refuse_if(std::ranges::count(sources, true) > 1,
                "multiple discovery or bootstrap flags are set. "
                R"(Choose one of "initial-cluster", "discovery-endpoints" or "discovery-srv")"),
      refuse_if(c.discovery.token.empty() != endpoints.empty(), "both --discovery-token and --discovery-endpoints must be set"),
      refuse_if(std::ranges::any_of(endpoints, is_blank), "--discovery-endpoints must not contain empty endpoints"),
  });
}

Status check_settings(const Config& c) {
  const bool checkpoints = c.feature_gates.enabled(Feature::kLeaseCheckpoint);
  const bool stored_checkpoints = c.feature_gates.enabled(Feature::kLeaseCheckpointPersist);
  const int64_t samples = c.tracing.enabled ? c.tracing.samples_per_million : 0;
  const std::string& compaction = c.auto_compaction_mode_text;
  const bool only_tls13 = c.tls_min_version == "TLS1.3";
  return first_violation({
      // The name travels in a protobuf string of a log entry.
      refuse_if(!base::valid_utf8(c.name), "--name {} is not valid UTF-8", quote(c.name)),
      for_each_url({c.listen_peer_urls, c.listen_client_urls, c.listen_client_http_urls}, require_listen_host),
      warn_if(c.listen_client_http_urls.empty(),
              "Running http and grpc server on single port. This is not recommended for production.", {base::log::hidden()}),
      for_each_url({c.listen_metrics_urls}, require_listen_host),
      require_advertised_hosts("--initial-advertise-peer-urls", c.advertise_peer_urls, R"("host:port")"),
      require_advertised_hosts("--advertise-client-urls", c.advertise_client_urls,
                               R"(in the format "host:port", "unix:/path/to/socket" or "unixs:/path/to/socket")"),
      check_discovery(c),

      refuse_if(c.heartbeat_ms == 0, "--heartbeat-interval must be >0 (set to 0ms)"),
      refuse_if(c.election_ms == 0, "--election-timeout must be >0 (set to 0ms)"),
      refuse_if(c.election_ms / 5 < c.heartbeat_ms,
                "--election-timeout[{}ms] should be at least as 5 times as --heartbeat-interval[{}ms]", c.election_ms,
                c.heartbeat_ms),
      refuse_if(c.election_ms > kElectionTimeoutMsMax, "--election-timeout[{}ms] is too long, and should be set less than {}ms",
                c.election_ms, kElectionTimeoutMsMax),

      refuse_if(!c.listen_client_urls.empty() && c.advertise_client_urls.empty(), "{}", kAdvertiseUnset),
      refuse_if(compaction.empty(), "undefined auto-compaction-mode"),
      refuse_if(!is_one_of(compaction, {"periodic", "revision"}), "unknown auto-compaction-mode {}", quote(compaction)),
      refuse_if(samples < 0 || samples > 1'000'000,
                "distributed tracing configurition is not valid: (tracing sampling rate must be {})",
                samples < 0 ? "positive" : "less than 1000000"),
      warn_if(checkpoints && !stored_checkpoints,
              "feature gate LeaseCheckpointPersist is off, so lease checkpoints are stored only from cluster version 3.6 on"),
      refuse_if(stored_checkpoints && !checkpoints,
                "enabling feature gate LeaseCheckpointPersist requires enabling feature gate LeaseCheckpoint"),
      refuse_if(c.compact_hash_check_time.count() <= 0, "--compact-hash-check-time must be >0 (set to {})",
                base::log::duration_text(c.compact_hash_check_time.count())),
      warn_if(c.name == kDefaultName,
              "it isn't recommended to use default name, please set a value for --name. "
              "Note that etcd might run into issue when multiple members have the same default name",
              {{"name", c.name}, base::log::hidden()}),

      require_known_tls_version(c.tls_min_version),
      require_known_tls_version(c.tls_max_version),
      refuse_if(only_tls13 && c.tls_max_version == "TLS1.2", "min version (TLS1.3) is greater than max version (TLS1.2)"),
      refuse_if(only_tls13 && !c.cipher_suites.empty(), "cipher suites cannot be configured when only TLS1.3 is enabled"),
  });
}

void exit_without_descriptors() {
  net::raise_descriptor_limit();
  const uint64_t limit = net::descriptor_limit();
  if (limit > kDescriptorsReserved) return;
  base::log::exit_fatal("file descriptor limit of etcd process is too low; please set higher",
                        {{"limit", limit}, {"recommended-limit", uint64_t{kDescriptorsReserved}}});
}

// A plain number is multiplied by `unit`. A duration gives its nanoseconds, even where revisions are meant.
Result<int64_t> parse_retention(std::string_view text, int64_t unit) {
  if (text.empty()) return 0;
  const std::string_view digits = text.substr(text.starts_with('+') ? 1 : 0);
  int64_t count = 0;
  const auto [end, error] = std::from_chars(digits.data(), digits.data() + digits.size(), count);
  if (error != std::errc() || end != digits.data() + digits.size() || count < 0) return base::flags::parse_duration(text);
  if (count > INT64_MAX / unit) return violation("too many hours: {}", text);
  return count * unit;
}

// --auth-token is TYPE[,KEY=VALUE]... Every mistake has the same error, so the log names the cause.
Status check_auth_token(const std::string& flag) {
  const Status error = violation("auth: invalid auth options");
  const std::vector<std::string> words = base::split(flag, ',');
  std::map<std::string, std::string> options;
  for (size_t i = 1; i < words.size(); ++i) {
    const std::vector<std::string> sides = base::split(words[i], '=');
    if (sides.size() == 2 && options.emplace(sides[0], sides[1]).second) continue;
    base::log::error("invalid token option", {{"option", flag}});
    return error;
  }
  const std::string& type = words[0];
  const bool can_sign = is_one_of(options["sign-method"], {"HS256", "HS384", "HS512", "RS256", "RS384", "RS512", "PS256",
                                                           "PS384", "PS512", "ES256", "ES384", "ES512", "EdDSA", "none"});
  if (is_one_of(type, {"", "simple"}) || (type == "jwt" && can_sign)) return {};
  if (type == "jwt") {
    base::log::error("problem loading JWT options", {{"error", "auth: invalid auth signature method"}});
  } else {
    base::log::warn("unknown token type", {{"type", type}, {"error", error}});
  }
  base::log::warn("failed to create token provider", {{"error", error}});
  return error;
}

Result<base::log::Options> log_options(const LogConfig& log) {
  const std::vector<std::string> outputs = log.outputs.empty() ? LogConfig().outputs : log.outputs;
  const auto is_among_several = [&](std::string_view name) {
    return outputs.size() > 1 && std::count(outputs.begin(), outputs.end(), name) > 0;
  };
  const auto is_file = [](const std::string& output) { return !is_one_of(output, {"default", "stderr", "stdout"}); };
  const auto files = std::ranges::count_if(outputs, is_file);
  const Result<base::log::Rotation> rotation = base::log::parse_rotation(log.rotation ? log.rotation_json : "{}");
  const Result<base::log::Level> level = base::log::parse_level(log.level);
  const Status status = first_violation({
      refuse_if(log.logger == "capnslog", "--logger=capnslog is removed in v3.5"),
      refuse_if(log.logger != "zap", "unknown logger option {}", quote(log.logger)),
      refuse_if(is_among_several("default"), R"(multi logoutput for "default" is not supported yet)"),
      refuse_if(log.rotation && (files > 1 || (files == 0 && outputs.size() == 1)),
                "--log-outputs requires a single file path when --log-rotate-config-json is defined"),
      rotation.status(),
      refuse_if(is_among_several("systemd/journal"),
                "running with systemd/journal but other '--log-outputs' values ({}) are configured with 'default'; "
                "override 'default' value with something else",
                quote_list(outputs)),
      level.status(),
      refuse_if(!is_one_of(log.format, {"", "json", "console", "brief"}),
                "unknown log format: {}, supported values json, console", log.format),
  });
  if (!status.ok()) return status;
  return base::log::Options{.level = *level,
                            .console = log.format == "console",
                            .outputs = outputs,
                            .rotation = log.rotation ? std::optional(*rotation) : std::nullopt};
}

}  // namespace

Status set_up_log(const LogConfig& log) {
  const Result<base::log::Options> options = log_options(log);
  return options.ok() ? base::log::configure(*options) : options.status();
}

Status validate_only(Config& config) {
  config.existing_cluster = config.initial_cluster_state == "existing";
  const Status logging = log_options(config.log).status();
  return logging.ok() ? check_settings(config) : logging;
}

Status validate(Config& config) {
  config.existing_cluster = config.initial_cluster_state == "existing";
  const Status logging = set_up_log(config.log);
  return logging.ok() ? check_settings(config) : logging;
}

Status check_start(Config& config) {
  if (Status listeners = check_listeners(config); !listeners.ok()) return listeners;
  exit_without_descriptors();
  if (config.net_threads > kNetThreadsMax) return violation("--net-threads must be at most {}", kNetThreadsMax);

  constexpr Duration kRetentionUnit = std::chrono::hours(1);
  const bool by_revision = config.auto_compaction_mode_text == "revision";
  const Result<int64_t> retention =
      parse_retention(config.auto_compaction_retention_text, by_revision ? 1 : kRetentionUnit.count());
  if (!retention.ok()) return violation("error parsing CompactionRetention: {}", retention.status().text());
  config.auto_compaction_mode = by_revision ? CompactionMode::kRevision : CompactionMode::kPeriodic;
  config.auto_compaction_revisions = by_revision ? *retention : 0;
  config.auto_compaction_period = Duration(by_revision ? 0 : *retention);

  const Status limits = enforce_limits(config);
  return limits.ok() ? check_auth_token(config.auth_token) : limits;
}

Result<net::UrlsMap> initial_members(const Config& config, const ResolveHost& resolve) {
  Result<net::UrlsMap> members = net::parse_urls_map(config.initial_cluster);
  if (!members.ok()) return violation("error setting up initial cluster: {}", members.status().text());
  if (!members->contains(config.name)) {
    return violation("couldn't find local name {} in the initial cluster configuration", quote(config.name));
  }
  if (!config.existing_cluster) {
    if (Status own = require_advertised_as_listed(config, members->at(config.name), resolve); !own.ok()) return own;
  }
  std::multiset<net::Url> all;
  for (const auto& [name, urls] : *members) all.insert(urls.begin(), urls.end());
  if (std::ranges::adjacent_find(all) == all.end()) return members;
  return violation("initial cluster {} has duplicate url", net::urls_map_text(*members));
}

}  // namespace cluster
