// A member's configuration, filled from flags, the environment or a file by modes/server/flags.h. Plain data: durations in
// nanoseconds, sizes in bytes. The defaults are those of etcd 3.7. Source: etcd server/embed/config.go.
#pragma once

#include <cstdint>
#include <functional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "base/status.h"
#include "cluster/feature_gates.h"
#include "cluster/paths.h"
#include "net/url.h"

namespace cluster {

using base::Duration;

inline constexpr std::string_view kVersion = "3.7.5";      // --version, /version, Status
inline constexpr std::string_view kMinorVersion = "3.7";   // cluster version of a new cluster
inline constexpr int64_t kQuotaBytesDefault = int64_t{2} << 30;
inline constexpr int64_t kQuotaBytesMax = int64_t{8} << 30;  // more is warned about
inline constexpr uint32_t kElectionTimeoutMsMax = 50000;
inline constexpr uint32_t kNetThreadsMax = 64;
inline constexpr uint32_t kRequestBytesRecommendedMax = 10 << 20;
inline constexpr uint32_t kRequestOverheadBytes = 512 << 10;  // a gRPC message may exceed max_request_bytes by this much

// One side's TLS material; empty paths: none.
struct TlsConfig {
  std::string cert_file, key_file;
  std::string client_cert_file, client_key_file;  // what we present when we dial
  std::string trusted_ca_file;
  std::string crl_file;
  bool client_cert_auth = false;
  bool auto_tls = false;
  bool skip_client_san_verification = false;
  std::vector<std::string> allowed_cns, allowed_hostnames;

  bool has_key_pair() const { return !cert_file.empty() && !key_file.empty(); }
};

struct DiscoveryConfig {
  std::string token;
  std::vector<std::string> endpoints;
  Duration dial_timeout = std::chrono::seconds(2);
  Duration request_timeout = std::chrono::seconds(5);
  Duration keepalive_time = std::chrono::seconds(2);
  Duration keepalive_timeout = std::chrono::seconds(6);
  bool insecure_transport = true;
  bool insecure_skip_tls_verify = false;
  std::string cert, key, cacert, server_name;
  std::string user, password;
  std::string fallback = "exit";  // or "proxy"
  std::string v2_url, v2_proxy;  // --discovery, --discovery-proxy of 3.2
};

struct TracingConfig {
  bool enabled = false;
  std::string address = "localhost:4317";
  std::string service_name = "etcd";
  std::string instance_id;
  int64_t samples_per_million = 0;
};

struct LogConfig {
  std::string logger = "zap";
  std::string level = "info";
  std::string format = "json";
  std::vector<std::string> outputs{"default"};
  bool rotation = false;
  std::string rotation_json = R"({"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false})";
};

// See api/audit_log.h.
struct AuditConfig {
  std::vector<std::string> outputs;  // empty: none
  std::vector<std::string> methods;
  std::vector<std::string> prefixes;
  std::string rotation_json;  // empty: files grow
};

enum class CompactionMode { kPeriodic, kRevision };

// Also the priority of members that have no such flag, such as Go etcd.
inline constexpr uint32_t kDefaultLeaderPriority = 1;

struct Config {
  // --- this member ---
  std::string name = "default";
  std::string data_dir;                             // "" until finish(): "<name>.etcd"
  std::string wal_dir;                              // "": data_dir/member/wal
  bool is_auto() const { return initial_cluster_state == "auto"; }
  Paths paths() const { return Paths::in(data_dir); }
  std::string member_dir() const { return paths().member; }
  std::string snap_dir() const { return paths().snap(); }
  std::string effective_wal_dir() const { return paths().wal(wal_dir); }
  bool force_new_cluster = false;
  bool was_forced = false;                          // the flag as given; force_new_cluster is cleared after its effect
  uint64_t memory_limit_bytes = 0;   // ours: see memory_plan.h; 0: none. A starting member lowers it to what it may use
  uint64_t memory_budget_bytes = 0;  // ours: for requests, responses and watch queues; 0: automatic
  bool unsafe_no_fsync = false;
  bool memory_mlock = false;
  uint32_t net_threads = 0;                         // ours: network loops; 0: the core loop does the network too

  // --- listeners and what is announced ---
  net::Urls listen_peer_urls;
  net::Urls listen_client_urls;
  net::Urls listen_client_http_urls;                     // not empty: HTTP moves here, off listen_client_urls
  net::Urls listen_metrics_urls;
  net::Urls advertise_peer_urls;
  net::Urls advertise_client_urls;
  bool socket_reuse_port = false;
  bool socket_reuse_address = false;

  // --- raft ---
  uint64_t heartbeat_ms = 100;                      // one tick
  uint64_t election_ms = 1000;
  uint32_t election_ticks() const { return static_cast<uint32_t>(election_ms / heartbeat_ms); }
  bool initial_election_tick_advance = true;
  bool pre_vote = true;
  bool strict_reconfig_check = true;
  uint32_t leader_priority = kDefaultLeaderPriority;  // ours: the fit voter with the highest one leads
  bool plain_raft = false;                            // ours: treat all peers as Go members
  uint64_t snapshot_count = 10000;                  // applied entries between snapshots
  uint64_t snapshot_catchup_entries = 5000;         // entries kept in the log behind a snapshot
  uint64_t max_snapshots = 5;                       // files kept; 0: all
  uint64_t max_wals = 5;                            // 0: all
  int64_t max_learners = 1;
  Duration raft_read_timeout = std::chrono::seconds(5);
  Duration raft_write_timeout = std::chrono::seconds(5);

  // --- bootstrap ---
  std::string initial_cluster;                      // "name=url,...", as given
  std::string initial_cluster_token = "etcd-cluster";
  std::string initial_cluster_state = "new";        // or "existing"
  bool existing_cluster = false;                    // the same, set by validate()
  bool rejoin_after_removal = true;                 // ours; with "auto"
  std::string discovery_srv, discovery_srv_name;
  DiscoveryConfig discovery;

  // --- store ---
  int64_t quota_backend_bytes = 0;                  // 0: kQuotaBytesDefault; negative: none
  Duration backend_batch_interval{0};               // 0: 100 ms, and more for small commits
  int64_t backend_batch_limit = 0;                  // 0: 10000
  std::string backend_freelist_type = "map";        // accepted for compatibility; LevelDB has no free list
  int64_t compaction_batch_limit = 0;               // 0: see mvcc::Options
  Duration compaction_sleep_interval{0};            // 0: 1 ms
  std::string auto_compaction_retention_text = "0";
  std::string auto_compaction_mode_text = "periodic";
  CompactionMode auto_compaction_mode = CompactionMode::kPeriodic;
  Duration auto_compaction_period{0};               // kPeriodic; 0: off
  int64_t auto_compaction_revisions = 0;            // kRevision; 0: off
  uint64_t bootstrap_defrag_threshold_megabytes = 0;

  // --- backup (ours) ---
  std::string backup_url;                           // "": none
  Duration backup_keep = std::chrono::hours(7 * 24);  // 0: for ever
  std::string backup_key_file;                      // "": in clear text

  // --- requests ---
  uint64_t max_txn_ops = 128;
  uint64_t max_request_bytes = 1572864;
  uint32_t max_concurrent_streams = UINT32_MAX;     // per client connection
  Duration grpc_keepalive_min_time = std::chrono::seconds(5);
  Duration grpc_keepalive_interval = std::chrono::hours(2);     // 0: off
  Duration grpc_keepalive_timeout = std::chrono::seconds(20);
  Duration watch_progress_notify_interval{0};       // 0: 10 min
  Duration warning_apply_duration = std::chrono::milliseconds(100);
  Duration warning_unary_request_duration = std::chrono::milliseconds(300);
  bool enable_grpc_gateway = true;
  bool enable_rest = true;                          // ours: keys below /kv/
  bool enable_console = true;                       // ours: the web console at /ui/
  bool enable_v2 = false;                           // of 3.2 to 3.5: /v2/keys on the client port
  std::set<std::string> cors{"*"};                  // "*": every origin
  std::set<std::string> host_whitelist{"*"};

  // --- checks ---
  bool self_repair = true;                           // ours: repair a damaged store from a peer
  Duration scrub_interval = std::chrono::hours(24);  // ours; 0: off
  Duration db_file_interval{0};                      // ours; see datadir::export_mode()
  Duration corrupt_check_time{0};                    // 0: off
  Duration compact_hash_check_time = std::chrono::minutes(1);
  Duration downgrade_check_time = std::chrono::seconds(5);
  bool hold_cluster_version = false;  // ours: the cluster version does not rise
  FeatureGates feature_gates;

  // --- identity ---
  TlsConfig client_tls, peer_tls;
  uint64_t self_signed_cert_validity_years = 1;
  std::vector<std::string> cipher_suites;           // Go's names
  std::string tls_min_version = "TLS1.2";
  std::string tls_max_version;
  std::string auth_token = "simple";
  uint64_t bcrypt_cost = 10;
  uint64_t auth_token_ttl_s = 300;

  // --- looking in ---
  bool enable_pprof = false;
  std::string metrics = "basic";                    // "extensive": gRPC latency histograms too
  bool extensive_metrics() const { return metrics == "extensive"; }
  LogConfig log;
  AuditConfig audit;
  TracingConfig tracing;

  // --- how it came about ---
  std::set<std::string> set_explicitly;             // flag names given by flag, environment or file; also the file's keys
  std::vector<std::string> ignored_settings;        // "--name", "ETCD_NAME": beside a configuration file, or a root password

  // etcd's defaults, URLs included.
  static Config defaults();
};

// The error of validate() when listen_client_urls is set and advertise_client_urls is not.
inline constexpr std::string_view kAdvertiseUnset =
    "--advertise-client-urls is required when --listen-client-urls is set explicitly";
inline constexpr std::string_view kDefaultName = "default";
inline constexpr std::string_view kDefaultPeerUrl = "http://localhost:2380";
inline constexpr std::string_view kDefaultClientUrl = "http://localhost:2379";

// "name=url,name=url2" of the advertised peer URLs; "" name counts as "default".
std::string initial_cluster_from_name(const Config& config, std::string_view name);

// Opens the log outputs. kInvalidArgument has etcd's text, and leaves the logger unchanged.
base::Status set_up_log(const LogConfig& log);

// Sets up logging, then runs the checks that need only the configuration, with etcd's order, texts and warnings.
// kInvalidArgument: the error text of the `failed to verify flags` log line.
base::Status validate(Config& config);
// The same checks, but the log stays as it is, and no file is opened.
base::Status validate_only(Config& config);

// After validate(): fills in the default data_dir, the initial cluster of a renamed member, and the host's address where the
// member listens on 0.0.0.0.
void finish(Config& config);

// The checks that etcd makes while it opens its listeners and before it reads its disk. Also parses the compaction mode and
// retention into their fields. kInvalidArgument: the error text of the fatal log line.
base::Status check_start(Config& config);

// Whether --discovery-srv, --discovery-endpoints or --discovery is set; see discovery/discovery.h.
bool wants_discovery(const Config& config);

// "10.0.0.1:2380" for "name:2380"; blocking.
using ResolveHost = std::function<base::Result<std::string>(const std::string& host_port)>;
// The parsed --initial-cluster, for a member without a log. It must list this member with its advertised URLs, literally or
// after DNS resolution (retried for up to 30 s), and no URL twice. kInvalidArgument: the error text of the fatal
// log line. A null `resolve` means the system's resolver.
base::Result<net::UrlsMap> initial_members(const Config& config, const ResolveHost& resolve = nullptr);

// Describes how two URL lists differ, literally and after DNS resolution; empty if they are equivalent. Fails if a name does
// not resolve.
base::Result<std::string> urls_difference(const net::Urls& a, const net::Urls& b, const ResolveHost& resolve = nullptr);

// Logs the `starting an etcd server` line and the lines about request and store limits. `members` is empty for a member that
// has a log.
void log_start(const Config& config, bool member_initialized, const net::UrlsMap& members = {});

}  // namespace cluster
