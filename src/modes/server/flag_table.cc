#include "modes/server/flag_table.h"

#include <algorithm>
#include <charconv>
#include <set>
#include <string>

#include "base/flags.h"
#include "base/os/cgroup.h"
#include "base/text/quote.h"
#include "base/text/split.h"
#include "base/text/trimmed.h"
#include "modes/server/net_threads.h"

namespace cli {
namespace {

using base::Code;
using base::Duration;
using base::Result;
using base::Status;
using base::flags::quote;
using cluster::Config;
using cluster::TlsConfig;
using Kind = YamlValue::Kind;

// --- bindings: how a word or a value of the file becomes a field -------------------------------------------------------------

Status invalid(std::string text) { return Status(Code::kInvalidArgument, std::move(text)); }

// config.a.b for Path = &Config::a, &A::b.
template <auto... Path>
auto& field(Config& config) {
  return (config.*....*Path);
}

FileProblem mismatch(const YamlValue& value, bool wants_number = false) {
  std::string text(value.kind_name());
  if (wants_number && value.kind == Kind::kNumber) text += " " + value.text;
  return {FileProblem::Kind::kMismatch, std::move(text)};
}

FileProblem problem(const Status& status) {
  if (status.ok()) return {};
  return {FileProblem::Kind::kOther, std::string(status.text())};
}

template <auto... Path>
constexpr Binding text_field() {
  return {[](Config& config, std::string_view word) {
            field<Path...>(config) = word;
            return Status();
          },
          [](Config& config, const YamlValue& value) {
            if (value.kind == Kind::kNull) return FileProblem();
            if (value.kind != Kind::kString) return mismatch(value);
            field<Path...>(config) = value.text;
            return FileProblem();
          },
          "string"};
}

template <auto... Path>
constexpr Binding switch_field() {
  return {[](Config& config, std::string_view word) {
            const Result<bool> value = base::flags::parse_bool(word);
            if (value.ok()) field<Path...>(config) = *value;
            return value.status();
          },
          [](Config& config, const YamlValue& value) {
            if (value.kind == Kind::kNull) return FileProblem();
            if (value.kind != Kind::kBool) return mismatch(value);
            field<Path...>(config) = value.text == "true";
            return FileProblem();
          },
          "bool", true};
}

template <class Number>
FileProblem number_from_file(const YamlValue& value, Number& out) {
  if (value.kind == Kind::kNull) return {};
  if (value.kind != Kind::kNumber) return mismatch(value);
  Number number = 0;
  const char* end = value.text.data() + value.text.size();
  const auto read = std::from_chars(value.text.data(), end, number);
  if (read.ec != std::errc() || read.ptr != end) return mismatch(value, true);
  out = number;
  return {};
}

template <auto... Path>
constexpr Binding unsigned_field(std::string_view go_type = "uint") {
  return {[](Config& config, std::string_view word) {
            const Result<uint64_t> value = base::flags::parse_uint(word);
            if (value.ok()) field<Path...>(config) = *value;
            return value.status();
          },
          [](Config& config, const YamlValue& value) { return number_from_file<uint64_t>(value, field<Path...>(config)); },
          go_type};
}

// Go reads this one without rewording strconv's error.
template <auto... Path>
constexpr Binding unsigned32_field() {
  return {[](Config& config, std::string_view word) {
            const Result<uint64_t> value = base::flags::parse_uint(word, 32);
            if (value.ok()) {
              field<Path...>(config) = static_cast<uint32_t>(*value);
              return Status();
            }
            const std::string why(base::flags::strconv_reason(value.status()));
            return invalid("strconv.ParseUint: parsing " + quote(word) + ": " + why);
          },
          [](Config& config, const YamlValue& value) { return number_from_file<uint32_t>(value, field<Path...>(config)); },
          "uint32"};
}

// A number, or "auto" for the default.
Status set_net_threads(Config& config, std::string_view word) {
  if (word != "auto") return unsigned32_field<&Config::net_threads>().from_word(config, word);
  config.net_threads = default_net_threads(base::usable_cpus());
  return {};
}

FileProblem net_threads_from_file(Config& config, const YamlValue& value) {
  const bool is_default = value.kind == Kind::kNull || (value.kind == Kind::kString && value.text == "auto");
  return is_default ? problem(set_net_threads(config, "auto")) : number_from_file(value, config.net_threads);
}

template <auto... Path>
constexpr Binding signed_field(std::string_view go_type = "int") {
  return {[](Config& config, std::string_view word) {
            const Result<int64_t> value = base::flags::parse_int(word);
            if (value.ok()) field<Path...>(config) = *value;
            return value.status();
          },
          [](Config& config, const YamlValue& value) { return number_from_file<int64_t>(value, field<Path...>(config)); },
          go_type};
}

// In the file: nanoseconds, or a text like the command line's.
template <auto... Path>
constexpr Binding duration_field() {
  return {[](Config& config, std::string_view word) {
            const Result<int64_t> value = base::flags::parse_duration(word);
            if (!value.ok()) return invalid("parse error");
            field<Path...>(config) = Duration(*value);
            return Status();
          },
          [](Config& config, const YamlValue& value) {
            if (value.kind == Kind::kString) {
              const Result<int64_t> read = base::flags::parse_duration(value.text);
              if (read.ok()) field<Path...>(config) = Duration(*read);
              return read.ok() ? FileProblem() : mismatch(value);
            }
            int64_t ns = field<Path...>(config).count();
            FileProblem found = number_from_file(value, ns);
            field<Path...>(config) = Duration(ns);
            return found;
          },
          "time.Duration"};
}

// Doubles are dropped; nothing at all leaves the default.
template <auto... Path>
constexpr Binding urls_field() {
  return {[](Config& config, std::string_view word) {
            if (word.empty()) return Status();
            Result<net::Urls> urls = net::parse_url_list(word);
            if (!urls.ok()) return urls.status();
            urls->erase(std::unique(urls->begin(), urls->end()), urls->end());
            field<Path...>(config) = std::move(urls).value();
            return Status();
          },
          [](Config& config, const YamlValue& value) {
            if (value.kind == Kind::kNull || (value.kind == Kind::kString && value.text.empty())) return FileProblem();
            if (value.kind != Kind::kString) return mismatch(value);
            Result<net::Urls> urls = net::parse_url_list(value.text);
            if (!urls.ok()) return FileProblem{FileProblem::Kind::kUrl, std::string(urls.status().text())};
            field<Path...>(config) = std::move(urls).value();
            return FileProblem();
          },
          "string"};
}

template <auto... Path>
FileProblem list_from_file(Config& config, const YamlValue& value) {
  if (value.kind == Kind::kNull) return {};
  if (value.kind != Kind::kList) return mismatch(value);
  std::vector<std::string> list;
  for (const YamlValue::Shared& item : value.items) {
    if (item->kind != Kind::kString && item->kind != Kind::kNull) return mismatch(*item);
    list.push_back(item->text);
  }
  field<Path...>(config) = std::move(list);
  return {};
}

template <auto... Path>
constexpr Binding list_field() {
  return {[](Config& config, std::string_view word) {
            field<Path...>(config) = base::split(word, ',');
            return Status();
          },
          list_from_file<Path...>, "[]string"};
}

// Sorted, no doubles.
template <auto... Path>
constexpr Binding unique_list_field() {
  return {[](Config& config, std::string_view word) {
            std::vector<std::string> list = base::split(word, ',');
            std::sort(list.begin(), list.end());
            list.erase(std::unique(list.begin(), list.end()), list.end());
            field<Path...>(config) = std::move(list);
            return Status();
          },
          list_from_file<Path...>, "[]string"};
}

Status set_host_whitelist(Config& config, std::string_view word) {
  const std::vector<std::string> names = base::split(word, ',');
  config.host_whitelist = {names.begin(), names.end()};
  return {};
}

// An origin may omit the default port of its scheme, as browsers do.
std::string with_origin_port(const std::string& origin) {
  const Result<net::Url> url = net::parse_url(base::trimmed(origin));
  if (!url.ok() || url->host.empty() || net::split_host_port(url->host).ok()) return origin;
  if (url->text == "http://" + url->host) return url->text + ":80";
  return url->text == "https://" + url->host ? url->text + ":443" : origin;
}

// "*" is added to what is there; URLs replace it.
Status set_cors(Config& config, std::string_view word) {
  if (word == "*" || config.cors.contains(std::string(word))) {
    config.cors.emplace(word);
    return {};
  }
  std::vector<std::string> origins = base::split(word, ',');
  for (std::string& origin : origins) origin = with_origin_port(origin);
  Result<net::Urls> urls = net::parse_urls(origins);
  if (!urls.ok()) return urls.status();
  config.cors.clear();
  for (const net::Url& url : *urls) config.cors.insert(url.text);
  return {};
}

Status set_feature_gates(Config& config, std::string_view word) { return config.feature_gates.set(word); }

// Go's durations, and days.
Status set_backup_keep(Config& config, std::string_view word) {
  if (word.ends_with('d') && word.size() > 1) {
    uint32_t days = 0;
    const auto [end, error] = std::from_chars(word.data(), word.data() + word.size() - 1, days);
    if (error == std::errc() && end == word.data() + word.size() - 1 && days <= 36500) {
      config.backup_keep = std::chrono::hours(24) * days;
      return {};
    }
  }
  const Result<int64_t> duration = base::flags::parse_duration(word);
  if (!duration.ok()) return duration.status();
  if (*duration < 0) return invalid("the backup retention must not be negative");
  config.backup_keep = std::chrono::nanoseconds(*duration);
  return {};
}

// A comma-separated text in the file, too; empty leaves the default.
template <Status (*Set)(Config&, std::string_view)>
constexpr Binding special_field() {
  return {Set,
          [](Config& config, const YamlValue& value) {
            if (value.kind == Kind::kNull || (value.kind == Kind::kString && value.text.empty())) return FileProblem();
            if (value.kind != Kind::kString) return mismatch(value);
            return problem(Set(config, value.text));
          },
          "string"};
}

// The file takes any word here; validate() judges it.
FileProblem cluster_state_from_file(Config& config, const YamlValue& value) {
  const FileProblem found = text_field<&Config::initial_cluster_state>().from_file(config, value);
  if (config.initial_cluster_state.empty()) config.initial_cluster_state = "new";
  return found;
}

Status set_cluster_state(Config& config, std::string_view word) {
  if (word != "new" && word != "existing" && word != "auto") return invalid("invalid value");
  config.initial_cluster_state = word;
  return {};
}

FileProblem not_in_file(Config&, const YamlValue&) { return {}; }

Status set_fallback(Config& config, std::string_view word) {
  if (word != "exit" && word != "proxy") return invalid("invalid value");
  config.discovery.fallback = word;
  return {};
}

// The stages are checked; none is used.
Status set_v2_deprecation(Config&, std::string_view word) {
  static const std::set<std::string> kStages{"not-yet", "write-only", "write-only-skip-check", "write-only-drop-data", "gone"};
  for (const std::string& stage : base::split(word, ',')) {
    if (!kStages.contains(stage)) return invalid("invalid value " + quote(stage));
  }
  return {};
}

FileProblem v2_deprecation_from_file(Config&, const YamlValue& value) {
  if (value.kind == Kind::kNull || value.kind == Kind::kString) return {};
  return mismatch(value);
}

Status set_debug(Config& config, std::string_view word) {
  const Result<bool> on = base::flags::parse_bool(word);
  if (on.ok() && *on) config.log.level = "debug";
  return on.status();
}

Status ignore_word(Config&, std::string_view) { return {}; }

// etcd 3.5 could serve the v2 API from v3 keys. Ignoring the prefix would show its clients an empty store.
Status refuse_v2v3(Config&, std::string_view prefix) {
  if (prefix.empty()) return {};
  return Status(base::Code::kInvalidArgument, "the v2 API cannot be served from v3 keys; move its clients to the v3 API first");
}

Status ignore_bool(Config&, std::string_view word) { return base::flags::parse_bool(word).status(); }

Status ignore_number(Config&, std::string_view word) { return base::flags::parse_uint(word).status(); }

constexpr Binding only_word(Status (*set)(Config&, std::string_view), bool is_boolean = false) {
  return {set, not_in_file, "string", is_boolean};
}

// What has become a feature gate.
template <cluster::Feature Which>
Status set_gate(Config& config, std::string_view word) {
  const Result<bool> on = base::flags::parse_bool(word);
  if (!on.ok()) return on.status();
  return config.feature_gates.set(std::string(cluster::FeatureGates::spec(Which).name) + (*on ? "=true" : "=false"));
}

template <cluster::Feature Which>
constexpr Binding gate_switch() {
  return {set_gate<Which>,
          [](Config& config, const YamlValue& value) {
            if (value.kind == Kind::kNull) return FileProblem();
            if (value.kind != Kind::kBool) return mismatch(value);
            return problem(set_gate<Which>(config, value.text));
          },
          "bool", true};
}

// --- the rows ----------------------------------------------------------------------------------------------------------------

using C = Config;
using T = TlsConfig;
using D = cluster::DiscoveryConfig;
using L = cluster::LogConfig;
using A = cluster::AuditConfig;
using R = cluster::TracingConfig;
using F = cluster::Feature;
constexpr FlagOrigin kOwn = FlagOrigin::kOwn, kOwnStrict = FlagOrigin::kOwnStrict;

constexpr ServerFlag kMember[] = {
    {"name", "name", " 'default'", "The name that identifies this member in --initial-cluster.", text_field<&C::name>()},
    {"data-dir", "data-dir", " '${name}.etcd'", "Directory for this member's data.", text_field<&C::data_dir>()},
    {"wal-dir", "wal-dir", " ''", "Separate directory for the write-ahead log (WAL), for example on a dedicated disk.",
     text_field<&C::wal_dir>()},
    {"snapshot-count", "snapshot-count", " '10000'", "Number of applied entries between Raft snapshots.",
     unsigned_field<&C::snapshot_count>("uint64")},
    {"heartbeat-interval", "heartbeat-interval", " '100'", "Time between heartbeats, in milliseconds.",
     unsigned_field<&C::heartbeat_ms>()},
    {"election-timeout", "election-timeout", " '1000'",
     "Time without a heartbeat before a follower starts an election, in milliseconds. At least five heartbeat intervals.",
     unsigned_field<&C::election_ms>()},
    {"initial-election-tick-advance", "initial-election-tick-advance", " 'true'",
     "Shorten the first election timeout after a start, so that a leader is elected sooner.",
     switch_field<&C::initial_election_tick_advance>()},
    {"listen-peer-urls", "listen-peer-urls", " 'http://localhost:2380'", "Comma-separated URLs to accept other members on.",
     urls_field<&C::listen_peer_urls>()},
    {"listen-client-urls", "listen-client-urls", " 'http://localhost:2379'",
     "Comma-separated URLs to listen on for clients: gRPC, and HTTP unless --listen-client-http-urls is given.",
     urls_field<&C::listen_client_urls>()},
    {"listen-client-http-urls", "listen-client-http-urls", " ''",
     "Comma-separated URLs to listen on for HTTP clients. If set, --listen-client-urls serves only gRPC.",
     urls_field<&C::listen_client_http_urls>()},
    {"max-snapshots", "max-snapshots", " '5'",
     "Number of snapshot files to keep (0: all). Deprecated since v3.6; to be removed in v3.8.",
     unsigned_field<&C::max_snapshots>()},
    {"max-wals", "max-wals", " '5'", "Number of WAL files to keep (0: all).", unsigned_field<&C::max_wals>()},
    {"memory-mlock", "memory-mlock", "",
     "Lock all current and future memory of the process in RAM with mlockall(2), so that it is never swapped out.\nStore files "
     "are not loaded into memory. The start fails without CAP_IPC_LOCK or a sufficient RLIMIT_MEMLOCK.",
     switch_field<&C::memory_mlock>()},
    {"quota-backend-bytes", "quota-backend-bytes", " '0'",
     "Size limit of the store in bytes. Exceeding it raises the NOSPACE alarm, which stops writes (0: 2 GiB; negative: none).",
     signed_field<&C::quota_backend_bytes>("int64")},
    {"backend-bbolt-freelist-type", "backend-bbolt-freelist-type", " 'map'",
     "Type of bbolt's freelist (array or map). Accepted for compatibility; it has no effect.",
     text_field<&C::backend_freelist_type>()},
    {"backend-batch-interval", "backend-batch-interval", " ''",
     "Maximum time between commits to the store (default 100ms; with other voters, 5s while little is written).",
     duration_field<&C::backend_batch_interval>()},
    {"backend-batch-limit", "backend-batch-limit", " '0'",
     "Maximum number of operations in one commit to the store (default 10000).", signed_field<&C::backend_batch_limit>()},
    {"max-txn-ops", "max-txn-ops", " '128'", "Maximum number of operations in a transaction.",
     unsigned_field<&C::max_txn_ops>()},
    {"max-request-bytes", "max-request-bytes", " '1572864'", "Maximum size of a client request, in bytes.",
     unsigned_field<&C::max_request_bytes>()},
    {"max-concurrent-streams", "max-concurrent-streams", " 'math.MaxUint32'",
     "Maximum number of concurrent streams on one client connection.", unsigned32_field<&C::max_concurrent_streams>()},
    {"grpc-keepalive-min-time", "grpc-keepalive-min-time", " '5s'", "Minimum interval that clients must keep between pings.",
     duration_field<&C::grpc_keepalive_min_time>()},
    {"grpc-keepalive-interval", "grpc-keepalive-interval", " '2h'",
     "Idle time after which the server pings a client (0: never).", duration_field<&C::grpc_keepalive_interval>()},
    {"grpc-keepalive-timeout", "grpc-keepalive-timeout", " '20s'",
     "Time to wait for the reply to a ping before the connection is closed (0: no limit).",
     duration_field<&C::grpc_keepalive_timeout>()},
    {"socket-reuse-port", "socket-options.reuse-port", " 'false'",
     "Set SO_REUSEPORT on listeners, so that another process may bind the same port.", switch_field<&C::socket_reuse_port>()},
    {"socket-reuse-address", "socket-options.reuse-address", " 'false'",
     "Set SO_REUSEADDR on listeners, so that an address in TIME_WAIT may be bound.", switch_field<&C::socket_reuse_address>()},
    {"enable-grpc-gateway", "enable-grpc-gateway", "", "Also serve the v3 API as JSON over HTTP.",
     switch_field<&C::enable_grpc_gateway>()},
    {"raft-read-timeout", "", " '5s'", "Read timeout of peer connections.", duration_field<&C::raft_read_timeout>()},
    {"raft-write-timeout", "", " '5s'", "Write timeout of peer connections.", duration_field<&C::raft_write_timeout>()},
    {"enable-rest", "enable-rest", " 'true'", "Serve the REST API at /kv/ on the client URLs.", switch_field<&C::enable_rest>(),
     kOwn},
    {"enable-console", "enable-console", " 'true'", "Serve the web console at /ui/ on the client URLs.",
     switch_field<&C::enable_console>(), kOwn},
    {"memory-limit-bytes", "memory-limit-bytes", " '0'",
     "Memory from which caches, buffers and the log in memory are sized (0: the limit of the cgroup or machine).",
     unsigned_field<&C::memory_limit_bytes>("uint64"), kOwn},
    {"memory-budget-bytes", "memory-budget-bytes", " '0'",
     "Memory for requests in flight, responses and watch queues (0: a quarter of the memory limit, at most 1 GiB).",
     unsigned_field<&C::memory_budget_bytes>("uint64"), kOwn},
    {"db-file-interval", "db-file-interval", " ''",
     "Longest age of member/snap/db, which then is never deleted for room (0: no file; not set: 2 to 5 s).",
     duration_field<&C::db_file_interval>(), kOwn},
    {"backup-url", "backup-url", " ''",
     "Location of the continuous backup (file:///path or s3://bucket/prefix), for point-in-time restores.",
     text_field<&C::backup_url>(), kOwn},
    {"backup-keep", "backup-keep", " '7d'", "How long backup history is kept (0: forever).", special_field<set_backup_keep>(),
     kOwn},
    {"backup-key-file", "backup-key-file", " ''", "File with the key that encrypts the backup.",
     text_field<&C::backup_key_file>(), kOwn},
    {"leader-priority", "leader-priority", " '1'",
     "The caught-up member with the highest priority becomes the leader (0: lead only if no other member can).",
     unsigned32_field<&C::leader_priority>(), kOwn},
    {"plain-raft", "plain-raft", " 'false'", "Treat all peers as Go etcd: no commit promises, and no leader change for a link.",
     switch_field<&C::plain_raft>(), kOwn},
    {"net-threads",
     "net-threads",
     " 'auto'",
     "Number of network threads (0: use the Raft thread; auto: half of the usable CPUs, at most 8, or 0 below three CPUs).",
     {set_net_threads, net_threads_from_file, "uint32"},
     kOwn},
    {"feature-gates", "feature-gates", " ''",
     "Comma-separated name=true or name=false pairs that enable or disable features. The options are:",
     special_field<set_feature_gates>()},
};

constexpr ServerFlag kClustering[] = {
    {"initial-advertise-peer-urls", "initial-advertise-peer-urls", " 'http://localhost:2380'",
     "Comma-separated peer URLs that this member advertises to the cluster.", urls_field<&C::advertise_peer_urls>()},
    {"initial-cluster", "initial-cluster", " 'default=http://localhost:2380'",
     "Members of the cluster at the first start, as comma-separated name=url pairs.", text_field<&C::initial_cluster>()},
    {"initial-cluster-state",
     "initial-cluster-state",
     " 'new'",
     "'new' to bootstrap a cluster, 'existing' to join one; both are used only at the first start.\n"
     "'auto' founds, restarts, joins or replaces a member that lost its data, as the other members' answers require.",
     {set_cluster_state, cluster_state_from_file, "string"}},
    {"initial-cluster-token", "initial-cluster-token", " 'etcd-cluster'",
     "Token from which the ids of a new cluster are derived.\nDifferent tokens keep clusters with the same URLs apart.",
     text_field<&C::initial_cluster_token>()},
    {"advertise-client-urls", "advertise-client-urls", " 'http://localhost:2379'",
     "Comma-separated client URLs that this member advertises.\nClient libraries connect to them, so they must be reachable "
     "from the clients' machines.",
     urls_field<&C::advertise_client_urls>()},
    {"discovery", "discovery", " ''", "v2 discovery: URL of the cluster's discovery token.",
     text_field<&C::discovery, &D::v2_url>(), kOwn},
    {"discovery-token", "discovery-config.token", " ''", "v3 discovery: token of the cluster.",
     text_field<&C::discovery, &D::token>()},
    {"discovery-endpoints", "discovery-config.client.endpoints", " ''",
     "v3 discovery: comma-separated endpoints of the discovery service.", unique_list_field<&C::discovery, &D::endpoints>()},
    {"discovery-dial-timeout", "discovery-config.client.dial-timeout", " '2s'", "v3 discovery: connection timeout.",
     duration_field<&C::discovery, &D::dial_timeout>()},
    {"discovery-request-timeout", "discovery-config.client.request-timeout", " '5s'",
     "v3 discovery: request timeout, excluding the time to connect.", duration_field<&C::discovery, &D::request_timeout>()},
    {"discovery-keepalive-time", "discovery-config.client.keepalive-time", " '2s'", "v3 discovery: idle time before a ping.",
     duration_field<&C::discovery, &D::keepalive_time>()},
    {"discovery-keepalive-timeout", "discovery-config.client.keepalive-timeout", " '6s'",
     "v3 discovery: time to wait for the reply to a ping.", duration_field<&C::discovery, &D::keepalive_timeout>()},
    {"discovery-insecure-transport", "discovery-config.client.secure.insecure-transport", " 'true'",
     "v3 discovery: connect without TLS.", switch_field<&C::discovery, &D::insecure_transport>()},
    {"discovery-insecure-skip-tls-verify", "discovery-config.client.secure.insecure-skip-tls-verify", " 'false'",
     "v3 discovery: accept any server certificate (for tests only).",
     switch_field<&C::discovery, &D::insecure_skip_tls_verify>()},
    {"discovery-cert", "discovery-config.client.secure.cert", " ''", "v3 discovery: file with the client certificate.",
     text_field<&C::discovery, &D::cert>()},
    {"discovery-key", "discovery-config.client.secure.key", " ''", "v3 discovery: file with the client key.",
     text_field<&C::discovery, &D::key>()},
    {"discovery-cacert", "discovery-config.client.secure.cacert", " ''",
     "v3 discovery: CA file for verifying server certificates.", text_field<&C::discovery, &D::cacert>()},
    {"discovery-server-name", "discovery-config.client.secure.server-name", " ''",
     "v3 discovery: name to verify server certificates against, instead of the host name.",
     text_field<&C::discovery, &D::server_name>(), kOwnStrict},
    {"discovery-user", "discovery-config.client.auth.username", " ''", "v3 discovery: user, or user:password.",
     text_field<&C::discovery, &D::user>()},
    {"discovery-password", "discovery-config.client.auth.password", " ''",
     "v3 discovery: password; --discovery-user must then be a plain name.", text_field<&C::discovery, &D::password>()},
    {"discovery-fallback", "", " 'exit'", "What to do when discovery finds the cluster full: 'exit' or 'proxy'.",
     only_word(set_fallback)},
    {"discovery-proxy", "discovery-proxy", " ''", "v2 discovery: HTTP proxy for requests to the discovery service.",
     text_field<&C::discovery, &D::v2_proxy>(), kOwnStrict},
    {"enable-v2", "enable-v2", " 'false'",
     "Serve the v2 API at /v2/. Required to take over a data directory that holds v2 keys.", switch_field<&C::enable_v2>(),
     kOwn},
    {"discovery-srv", "discovery-srv", " ''", "DNS domain whose SRV records list the members.",
     text_field<&C::discovery_srv>()},
    {"discovery-srv-name", "discovery-srv-name", " ''", "Suffix of the service name for SRV discovery.",
     text_field<&C::discovery_srv_name>()},
    {"strict-reconfig-check", "strict-reconfig-check", " 'true'",
     "Reject membership changes that would cause a loss of quorum.", switch_field<&C::strict_reconfig_check>()},
    {"pre-vote", "pre-vote", " 'true'",
     "Run a pre-vote before each election, so that a rejoining member does not disrupt the leader.",
     switch_field<&C::pre_vote>()},
    {"auto-compaction-retention", "auto-compaction-retention", " '0'",
     "How much history automatic compaction keeps (0: disabled).", text_field<&C::auto_compaction_retention_text>()},
    {"auto-compaction-mode", "auto-compaction-mode", " 'periodic'",
     "Unit of the retention: 'periodic' for a duration such as '5m' (hours without a unit), 'revision' for a revision count.",
     text_field<&C::auto_compaction_mode_text>()},
    {"v2-deprecation",
     "v2-deprecation",
     " 'write-only'",
     "Deprecation stage of the v2 store. Deprecated; the value is validated and ignored:\n  'not-yet'\n  'write-only'\n  "
     "'write-only-skip-check'\n  'write-only-drop-data'\n  'gone'",
     {set_v2_deprecation, v2_deprecation_from_file, "config.V2DeprecationEnum"}},
};

constexpr ServerFlag kSecurity[] = {
    {"cert-file", "client-transport-security.cert-file", " ''", "Server certificate file for client connections.",
     text_field<&C::client_tls, &T::cert_file>()},
    {"key-file", "client-transport-security.key-file", " ''", "Private key file for --cert-file.",
     text_field<&C::client_tls, &T::key_file>()},
    {"client-cert-auth", "client-transport-security.client-cert-auth", " 'false'", "Require clients to present a certificate.",
     switch_field<&C::client_tls, &T::client_cert_auth>()},
    {"client-cert-file", "client-transport-security.client-cert-file", " ''",
     "Certificate file for connections to this member's own client port (default: --cert-file).",
     text_field<&C::client_tls, &T::client_cert_file>()},
    {"client-key-file", "client-transport-security.client-key-file", " ''", "Private key file for --client-cert-file.",
     text_field<&C::client_tls, &T::client_key_file>()},
    {"client-crl-file", "client-transport-security.crl-file", " ''", "Revocation list file for client certificates.",
     text_field<&C::client_tls, &T::crl_file>()},
    {"client-cert-allowed-cn", "client-transport-security.allowed-cn", " ''",
     "Comma-separated common names that are allowed in client certificates.", list_field<&C::client_tls, &T::allowed_cns>(),
     kOwnStrict},
    {"client-cert-allowed-hostname", "client-transport-security.allowed-hostname", " ''",
     "Comma-separated host names that are allowed in client certificates.",
     list_field<&C::client_tls, &T::allowed_hostnames>()},
    {"trusted-ca-file", "client-transport-security.trusted-ca-file", " ''", "CA file for verifying client certificates.",
     text_field<&C::client_tls, &T::trusted_ca_file>()},
    {"auto-tls", "client-transport-security.auto-tls", " 'false'", "Generate a self-signed certificate for client connections.",
     switch_field<&C::client_tls, &T::auto_tls>()},
    {"peer-cert-file", "peer-transport-security.cert-file", " ''", "Certificate file for peer connections.",
     text_field<&C::peer_tls, &T::cert_file>()},
    {"peer-key-file", "peer-transport-security.key-file", " ''", "Private key file for --peer-cert-file.",
     text_field<&C::peer_tls, &T::key_file>()},
    {"peer-client-cert-auth", "peer-transport-security.client-cert-auth", " 'false'", "Require peers to present a certificate.",
     switch_field<&C::peer_tls, &T::client_cert_auth>()},
    {"peer-client-cert-file", "peer-transport-security.client-cert-file", " ''",
     "Certificate file for outgoing peer connections (default: --peer-cert-file).",
     text_field<&C::peer_tls, &T::client_cert_file>()},
    {"peer-client-key-file", "peer-transport-security.client-key-file", " ''", "Private key file for --peer-client-cert-file.",
     text_field<&C::peer_tls, &T::client_key_file>()},
    {"peer-trusted-ca-file", "peer-transport-security.trusted-ca-file", " ''", "CA file for verifying peer certificates.",
     text_field<&C::peer_tls, &T::trusted_ca_file>()},
    {"peer-cert-allowed-cn", "peer-transport-security.allowed-cn", " ''",
     "Comma-separated common names that are allowed in peer certificates.", list_field<&C::peer_tls, &T::allowed_cns>()},
    {"peer-cert-allowed-hostname", "peer-transport-security.allowed-hostname", " ''",
     "Comma-separated host names that are allowed in peer certificates.", list_field<&C::peer_tls, &T::allowed_hostnames>()},
    {"peer-auto-tls", "peer-transport-security.auto-tls", " 'false'",
     "Generate a self-signed certificate for peer connections, unless --peer-cert-file and --peer-key-file are set.",
     switch_field<&C::peer_tls, &T::auto_tls>()},
    {"self-signed-cert-validity", "self-signed-cert-validity", " '1'", "Validity of generated certificates, in years.",
     unsigned_field<&C::self_signed_cert_validity_years>()},
    {"peer-crl-file", "peer-transport-security.crl-file", " ''", "Revocation list file for peer certificates.",
     text_field<&C::peer_tls, &T::crl_file>()},
    {"cipher-suites", "cipher-suites", " ''", "Comma-separated TLS cipher suites, named as in Go (empty: OpenSSL's defaults).",
     list_field<&C::cipher_suites>()},
    {"cors", "cors", " ''",
     "Comma-separated origins that may make cross-origin requests (*: all; default: none while authentication is off).",
     special_field<set_cors>()},
    {"host-whitelist", "host-whitelist", " ''",
     "Comma-separated Host header values that are allowed in HTTP requests without TLS (*: all).\nBy default, a member that "
     "listens only on loopback and has no authentication refuses browsers that use a foreign name.",
     special_field<set_host_whitelist>()},
    {"tls-min-version", "tls-min-version", " 'TLS1.2'", "Minimum TLS version: TLS1.2 or TLS1.3.",
     text_field<&C::tls_min_version>()},
    {"tls-max-version", "tls-max-version", " ''", "Maximum TLS version: TLS1.2 or TLS1.3 (empty: the highest supported).",
     text_field<&C::tls_max_version>()},
};

constexpr ServerFlag kAuth[] = {
    {"auth-token", "auth-token", " 'simple'", "Type and options of authentication tokens: 'simple' or 'jwt,...'.",
     text_field<&C::auth_token>()},
    {"bcrypt-cost", "bcrypt-cost", " 10", "bcrypt cost for hashing passwords, 4 to 31.", unsigned_field<&C::bcrypt_cost>()},
    {"auth-token-ttl", "auth-token-ttl", " 300", "Lifetime of a simple token, in seconds.",
     unsigned_field<&C::auth_token_ttl_s>()},
};

constexpr ServerFlag kMonitoring[] = {
    {"enable-pprof", "enable-pprof", " 'false'", "Serve profiles under /debug/pprof/ on the client URLs.",
     switch_field<&C::enable_pprof>()},
    {"metrics", "metrics", " 'basic'",
     "Level of detail of the metrics: 'basic', or 'extensive' to add histograms of gRPC calls.", text_field<&C::metrics>()},
    {"listen-metrics-urls", "listen-metrics-urls", " ''",
     "Comma-separated URLs that serve only metrics and health checks. https URLs use the TLS settings of the client port.",
     urls_field<&C::listen_metrics_urls>()},
};

constexpr ServerFlag kLogging[] = {
    {"logger", "logger", " 'zap'", "Logger to use; only 'zap' is supported.", text_field<&C::log, &L::logger>()},
    {"log-outputs", "log-outputs", " 'default'",
     "Comma-separated log destinations: stderr, stdout, systemd/journal or file paths. 'default' is stderr.",
     unique_list_field<&C::log, &L::outputs>()},
    {"log-level", "log-level", " 'info'", "Minimum level to log: debug, info, warn, error, panic or fatal.",
     text_field<&C::log, &L::level>()},
    {"log-format", "log-format", " 'json'",
     "Log format: json, console or brief. On a terminal, 'etcd server start' defaults to brief.",
     text_field<&C::log, &L::format>()},
    {"enable-log-rotation", "enable-log-rotation", " 'false'", "Rotate the log file. --log-outputs must name exactly one file.",
     switch_field<&C::log, &L::rotation>()},
    {"log-rotation-config-json", "log-rotation-config-json",
     R"( '{"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}')",
     "Log rotation settings: maxsize (MB), maxage (days, 0: forever), maxbackups (0: all), localtime (in file "
     "names),\ncompress (gzip).",
     text_field<&C::log, &L::rotation_json>()},
    {"audit-log-outputs", "audit-log-outputs", " ''",
     "Destinations of the audit log, as for --log-outputs (empty: disabled).\nIt records writes, logins, denied requests and "
     "cluster changes.",
     list_field<&C::audit, &A::outputs>(), kOwnStrict},
    {"audit-log-methods", "audit-log-methods", " ''",
     "Audit only these services or methods, for example 'Auth,KV/Put,Txn' (empty: all).", list_field<&C::audit, &A::methods>(),
     kOwnStrict},
    {"audit-log-prefixes", "audit-log-prefixes", " ''",
     "Audit key requests only if they touch a key with one of these prefixes (empty: all).",
     list_field<&C::audit, &A::prefixes>(), kOwnStrict},
    {"audit-log-rotation-config-json", "audit-log-rotation-config-json", " ''",
     "Rotation settings of the audit log, as for --log-rotation-config-json (empty: no rotation).",
     text_field<&C::audit, &A::rotation_json>(), kOwnStrict},
    {"warning-unary-request-duration", "warning-unary-request-duration", " '300ms'",
     "Log a warning for unary requests that take longer than this.", duration_field<&C::warning_unary_request_duration>()},
};

constexpr ServerFlag kTracing[] = {
    {"enable-distributed-tracing", "enable-distributed-tracing", " 'false'", "Send traces of requests to a collector.",
     switch_field<&C::tracing, &R::enabled>()},
    {"distributed-tracing-address", "distributed-tracing-address", " 'localhost:4317'",
     "Address of the collector: OTLP over gRPC, without TLS.", text_field<&C::tracing, &R::address>()},
    {"distributed-tracing-service-name", "distributed-tracing-service-name", " 'etcd'",
     "Service name in traces; use the same for all members.", text_field<&C::tracing, &R::service_name>()},
    {"distributed-tracing-instance-id", "distributed-tracing-instance-id", " ''",
     "Instance id in traces; use a different one for each member.", text_field<&C::tracing, &R::instance_id>()},
    {"distributed-tracing-sampling-rate", "distributed-tracing-sampling-rate", " '0'",
     "Number of requests per million to trace, in addition to those that the client traces.",
     signed_field<&C::tracing, &R::samples_per_million>()},
};

constexpr ServerFlag kFeatures[] = {
    {"corrupt-check-time", "corrupt-check-time", " '0s'",
     "Interval between full corruption checks across the members (0: disabled).", duration_field<&C::corrupt_check_time>()},
    {"hold-cluster-version", "hold-cluster-version", " 'false'",
     "Keep the cluster version at 3.5 or 3.6, so that members can return to that release of Go etcd.",
     switch_field<&C::hold_cluster_version>(), kOwnStrict},
    {"rejoin-after-removal", "rejoin-after-removal", " 'true'",
     "With --initial-cluster-state auto: join again after a removal, if --initial-cluster lists this member.",
     switch_field<&C::rejoin_after_removal>(), kOwn},
    {"self-repair", "self-repair", " 'true'", "Repair a damaged store or log, or a diverged store, from another copy.",
     switch_field<&C::self_repair>(), kOwn},
    {"scrub-interval", "scrub-interval", " '24h0m0s'", "Interval between background checks of the stored files (0: disabled).",
     duration_field<&C::scrub_interval>(), kOwn},
    {"compact-hash-check-time", "compact-hash-check-time", " '1m'",
     "Interval between comparisons of the members' compaction hashes.", duration_field<&C::compact_hash_check_time>()},
    {"compaction-batch-limit", "compaction-batch-limit", "",
     "Maximum number of revisions in one compaction batch (default: as many as take about a millisecond).",
     signed_field<&C::compaction_batch_limit>()},
    {"peer-skip-client-san-verification", "peer-transport-security.skip-client-san-verification", " 'false'",
     "Do not verify a connecting peer's address against its certificate.",
     switch_field<&C::peer_tls, &T::skip_client_san_verification>()},
    {"watch-progress-notify-interval", "watch-progress-notify-interval", " '10m'",
     "Interval between progress notifications to watchers that request them.",
     duration_field<&C::watch_progress_notify_interval>()},
    {"warning-apply-duration", "warning-apply-duration", " '100ms'",
     "Log a warning for entries that take longer than this to apply.", duration_field<&C::warning_apply_duration>()},
    {"bootstrap-defrag-threshold-megabytes", "bootstrap-defrag-threshold-megabytes", "",
     "Defragment at startup if that frees at least this many megabytes (0: disabled).",
     unsigned_field<&C::bootstrap_defrag_threshold_megabytes>()},
    {"max-learners", "max-learners", " '1'", "Maximum number of learners in the cluster.", signed_field<&C::max_learners>()},
    {"compaction-sleep-interval", "compaction-sleep-interval", "", "Pause between compaction batches (default 1 to 10ms).",
     duration_field<&C::compaction_sleep_interval>()},
    {"downgrade-check-time", "downgrade-check-time", "",
     "Interval between checks whether a downgrade has finished (0: it is never ended automatically).",
     duration_field<&C::downgrade_check_time>()},
    {"snapshot-catchup-entries", "snapshot-catchup-entries", "",
     "Minimum number of entries kept after a snapshot, so that slow followers can catch up from the log.",
     unsigned_field<&C::snapshot_catchup_entries>("uint64")},
};

constexpr ServerFlag kUnsafe[] = {
    {"force-new-cluster", "force-new-cluster", " 'false'",
     "Start as the only member of a new cluster, keeping the existing data.", switch_field<&C::force_new_cluster>()},
    {"unsafe-no-fsync", "unsafe-no-fsync", " 'false'", "Disable fsync. A crash of the machine then loses acknowledged writes.",
     switch_field<&C::unsafe_no_fsync>()},
};

constexpr FlagSection kSections[] = {
    {"Member", kMember},
    {"Clustering", kClustering},
    {"Security", kSecurity},
    {"Auth", kAuth},
    {"Profiling and Monitoring", kMonitoring},
    {"Logging", kLogging},
    {"Distributed tracing", kTracing},
    {"Features", kFeatures},
    {"Unsafe feature", kUnsafe},
};

constexpr ServerFlag kLegacy[] = {
    {"auto-compaction", "", "", "", text_field<&C::auto_compaction_retention_text>()},
    {"debug", "", "", "", only_word(set_debug, true)},
    {"log-output", "", "", "", unique_list_field<&C::log, &L::outputs>()},
    {"log-package-levels", "", "", "", only_word(ignore_word)},
    {"next-cluster-version-compatible", "", "", "", only_word(ignore_bool, true)},
    // These require certificates, but do not imply --client-cert-auth: a leftover variable would turn certificates into logins.
    {"ca-file", "", "", "", text_field<&C::client_tls, &T::trusted_ca_file>()},
    {"peer-ca-file", "", "", "", text_field<&C::peer_tls, &T::trusted_ca_file>()},
    {"proxy-dial-timeout", "", "", "", only_word(ignore_number)},
    {"proxy-write-timeout", "", "", "", only_word(ignore_number)},
    {"proxy-read-timeout", "", "", "", only_word(ignore_number)},
    // Of 3.4 to 3.6, as kubeadm and k3s write them.
    {"experimental-backend-bbolt-freelist-type", "experimental-backend-bbolt-freelist-type", "",
     "--backend-bbolt-freelist-type", text_field<&C::backend_freelist_type>()},
    {"experimental-bootstrap-defrag-threshold-megabytes", "experimental-bootstrap-defrag-threshold-megabytes", "",
     "--bootstrap-defrag-threshold-megabytes", unsigned_field<&C::bootstrap_defrag_threshold_megabytes>()},
    {"experimental-compact-hash-check-enabled", "experimental-compact-hash-check-enabled", "",
     "--feature-gates=CompactHashCheck=true", gate_switch<F::kCompactHashCheck>()},
    {"experimental-compact-hash-check-time", "experimental-compact-hash-check-time", "", "--compact-hash-check-time",
     duration_field<&C::compact_hash_check_time>()},
    {"experimental-compaction-batch-limit", "experimental-compaction-batch-limit", "", "--compaction-batch-limit",
     signed_field<&C::compaction_batch_limit>()},
    {"experimental-compaction-sleep-interval", "experimental-compaction-sleep-interval", "", "--compaction-sleep-interval",
     duration_field<&C::compaction_sleep_interval>()},
    {"experimental-corrupt-check-time", "experimental-corrupt-check-time", "", "--corrupt-check-time",
     duration_field<&C::corrupt_check_time>()},
    {"experimental-distributed-tracing-address", "experimental-distributed-tracing-address", "",
     "--distributed-tracing-address", text_field<&C::tracing, &R::address>()},
    {"experimental-distributed-tracing-instance-id", "experimental-distributed-tracing-instance-id", "",
     "--distributed-tracing-instance-id", text_field<&C::tracing, &R::instance_id>()},
    {"experimental-distributed-tracing-sampling-rate", "experimental-distributed-tracing-sampling-rate", "",
     "--distributed-tracing-sampling-rate", signed_field<&C::tracing, &R::samples_per_million>()},
    {"experimental-distributed-tracing-service-name", "experimental-distributed-tracing-service-name", "",
     "--distributed-tracing-service-name", text_field<&C::tracing, &R::service_name>()},
    {"experimental-downgrade-check-time", "experimental-downgrade-check-time", "", "--downgrade-check-time",
     duration_field<&C::downgrade_check_time>()},
    {"experimental-enable-distributed-tracing", "experimental-enable-distributed-tracing", "", "--enable-distributed-tracing",
     switch_field<&C::tracing, &R::enabled>()},
    {"experimental-enable-lease-checkpoint", "experimental-enable-lease-checkpoint", "", "--feature-gates=LeaseCheckpoint=true",
     gate_switch<F::kLeaseCheckpoint>()},
    {"experimental-enable-lease-checkpoint-persist", "experimental-enable-lease-checkpoint-persist", "",
     "--feature-gates=LeaseCheckpointPersist=true", gate_switch<F::kLeaseCheckpointPersist>()},
    {"experimental-enable-v2v3", "", "", "", only_word(refuse_v2v3)},
    {"experimental-initial-corrupt-check", "experimental-initial-corrupt-check", "", "--feature-gates=InitialCorruptCheck=true",
     gate_switch<F::kInitialCorruptCheck>()},
    {"experimental-max-learners", "experimental-max-learners", "", "--max-learners", signed_field<&C::max_learners>()},
    {"experimental-memory-mlock", "experimental-memory-mlock", "", "--memory-mlock", switch_field<&C::memory_mlock>()},
    {"experimental-peer-skip-client-san-verification", "experimental-peer-skip-client-san-verification", "",
     "--peer-skip-client-san-verification", switch_field<&C::peer_tls, &T::skip_client_san_verification>()},
    {"experimental-snapshot-catchup-entries", "experimental-snapshot-catchup-entries", "", "--snapshot-catchup-entries",
     unsigned_field<&C::snapshot_catchup_entries>("uint64")},
    {"experimental-stop-grpc-service-on-defrag", "experimental-stop-grpc-service-on-defrag", "",
     "--feature-gates=StopGRPCServiceOnDefrag=true", gate_switch<F::kStopGrpcServiceOnDefrag>()},
    {"experimental-txn-mode-write-with-shared-buffer", "experimental-txn-mode-write-with-shared-buffer", "",
     "--feature-gates=TxnModeWriteWithSharedBuffer=true", gate_switch<F::kTxnModeWriteWithSharedBuffer>()},
    {"experimental-warning-apply-duration", "experimental-warning-apply-duration", "", "--warning-apply-duration",
     duration_field<&C::warning_apply_duration>()},
    {"experimental-warning-unary-request-duration", "experimental-warning-unary-request-duration", "",
     "--warning-unary-request-duration", duration_field<&C::warning_unary_request_duration>()},
    {"experimental-watch-progress-notify-interval", "experimental-watch-progress-notify-interval", "",
     "--watch-progress-notify-interval", duration_field<&C::watch_progress_notify_interval>()},
};

constexpr std::string_view kIgnored[] = {
    "cluster-active-size",
    "cluster-remove-delay",
    "cluster-sync-interval",
    "config",
    "force",
    "max-result-buffer",
    "max-retry-attempts",
    "peer-heartbeat-interval",
    "peer-election-timeout",
    "retry-interval",
    "snapshot",
    "v",
    "vv",
    "test.coverprofile",
    "test.outputdir",
};

}  // namespace

std::span<const FlagSection> flag_sections() { return kSections; }
std::span<const ServerFlag> legacy_flags() { return kLegacy; }
std::span<const std::string_view> ignored_flags() { return kIgnored; }

bool has_no_effect(std::string_view name) {
  const auto is_ignored = [name](const ServerFlag& flag) {
    const auto set = flag.binding.from_word;
    return flag.name == name && (set == ignore_word || set == ignore_bool || set == ignore_number);
  };
  return std::ranges::count(kIgnored, name) > 0 || std::ranges::any_of(kLegacy, is_ignored) ||
         name.ends_with("backend-bbolt-freelist-type") || name == "initial-memory-map-size" ||
         name == "experimental-txn-mode-write-with-shared-buffer" || name == "v2-deprecation";
}

std::string flags_text() {
  std::string out;
  for (const FlagSection& section : kSections) {
    out += "\n" + std::string(section.title) + ":\n";
    for (const ServerFlag& flag : section.flags) {
      out += "  --" + std::string(flag.name) + std::string(flag.shown_default) + "\n    ";
      for (const char c : flag.help) out += c == '\n' ? "\n    " : std::string(1, c);
      out += '\n';
      if (flag.name != "feature-gates") continue;
      for (const std::string& gate : cluster::FeatureGates::known()) out += "    " + gate + "\n";
    }
  }
  return out + "\nThe unsafe flags void the guarantees of the consensus protocol: use them only for recovery and tests.\n\n";
}

std::string usage_text() {
  return R"(Usage:

  etcd [flags]
  etcd server start [flags]
    Run a member.

  etcd server check [flags]
    Check the flags, variables, configuration file and certificates of a start, and change nothing.

  etcd --version
    Print the version.

  etcd -h | --help
    Print this help and all flags.

  etcd --config-file
    Read the configuration from a YAML or JSON file. All other flags and the environment are then ignored.
    Durations in it are strings like 10m or integers in nanoseconds, except --heartbeat-interval and
    --election-timeout, which are milliseconds as on the command line. The file may be up to 1 MiB.

  etcd --ready-file PATH [flags]
    Write the bound URLs as one line of JSON once the member is ready: to a file, to /dev/fd/N, or with - to stdout.
    It also works with --config-file.

)";
}

}  // namespace cli
