#include "web/pages.h"

#include <algorithm>

#include "base/brief_log.h"
#include "base/bytes.h"
#include "base/failpoint/failpoint.h"
#include "base/json/writer.h"
#include "base/log.h"
#include "cluster/config.h"
#include "cluster/membership.h"
#include "lease.pb.h"
#include "member/access/access.h"
#include "member/alarms.h"
#include "member/consensus.h"
#include "member/environment.h"
#include "member/errors.h"
#include "member/integrity/disk_liveness.h"
#include "member/leases.h"
#include "member/metrics.h"
#include "member/observe/health.h"
#include "member/operations/fitness_check.h"
#include "member/replication/raft_driver.h"
#include "member/replication/raft_texts.h"
#include "member/versions/version_monitor.h"
#include "mvcc/store.h"
#include "net/local_only.h"
#include "rpc/gzip_response.h"
#include "web/browser_guard.h"
#include "web/can_stop_page.h"
#include "web/gateway.h"
#include "web/health_monitor.h"
#include "web/member_pages.h"
#include "web/page_files.h"
#include "web/v2_keys.h"

namespace web {
namespace {

using base::Status;
using rpc::HttpCall;
using rpc::HttpResponse;

constexpr size_t kLeaseBodyBytesMax = 64 << 10;

// Checks the user of a forwarded renewal, whom the sender has authenticated, against our keys of the lease.
bool may_renew(member::Access& access, const rpc::HttpRequest& request, base::LeaseId id) {
  const std::string_view field = request.headers.find(member::Leases::kUserField);
  if (field.data() == nullptr) return true;
  const std::optional<std::string> user = base::base64_decode(field);
  if (!user) return false;
  member::Caller caller{nullptr, {*user, access.store().revision()}};
  return access.check_lease(caller, auth::Right::kWrite, id).ok();
}

Status check_serializable_read(const member::Consensus& consensus) {
  return consensus.stopping() ? member::errors::stopped() : Status();
}

// A check that reads counts as a Range, as etcd's do.
void count_read(const member::Components& parts, base::Instant began, bool good) {
  const base::Duration took = parts.environment.loop.clock().now() - began;
  parts.environment.metrics.record_request("Range", good, took);
  if (!good) return;
  ++parts.store.counters().ranges;
  parts.environment.metrics.record_range(true, took);
}

std::function<void(const Status&)> counted(const member::Components& parts, base::Instant began,
                                           std::function<void(const Status&)> done) {
  return [&parts, began, done = std::move(done)](const Status& read) {
    count_read(parts, began, read.ok());
    done(read);
  };
}

std::string version_json(const member::Components& parts) {
  base::JsonWriter json;
  json.begin_object();
  json.field("etcdserver", cluster::kVersion);
  json.field("etcdcluster", parts.membership.cluster_version().empty() ? "not_decided" : parts.membership.cluster_version());
  json.field("storage", parts.versions.storage_version().empty() ? "unknown" : parts.versions.storage_version());
  if (parts.config.hold_cluster_version) json.field("holdsClusterVersion", true);
  return json.end_object().take();
}

std::string health_json(bool healthy, const std::string& reason) {
  return base::flat_json({{"health", healthy ? "true" : "false"}, {"reason", reason}});
}

bool is_under(std::string_view path, std::string_view root) {
  return path == root || (path.starts_with(root) && path[root.size()] == '/');
}

// The routes on which a GET returns or changes keys, and which Go etcd lacks or shows only to localhost.
bool is_own_data_route(std::string_view path) {
  return path.starts_with(kRestRoot) || path.starts_with(kConsoleRoot) || path == "/debug/requests" || path == "/new";
}

struct Check {
  const char* name;
  enum Kind { kDataCorruption, kSerializableRead, kLinearizableRead, kNonLearner, kDisk, kCommit } kind;
};
constexpr Check kLivezChecks[] = {{"serializable_read", Check::kSerializableRead}};
constexpr Check kReadyzChecks[] = {{"data_corruption", Check::kDataCorruption},
                                   {"serializable_read", Check::kSerializableRead},
                                   {"linearizable_read", Check::kLinearizableRead},
                                   {"non_learner", Check::kNonLearner}};

Status run_local_check(const member::Components& parts, Check::Kind kind) {
  if (kind == Check::kDataCorruption && parts.alarms.any(member::AlarmType::kCorrupt)) {
    return Status(base::Code::kUnknown, "alarm activated: CORRUPT");
  }
  if (kind == Check::kDataCorruption) return parts.health.failure();
  if (kind == Check::kNonLearner && parts.consensus.is_learner())
    return Status(base::Code::kUnknown, "not supported for learner");
  if (kind == Check::kSerializableRead) return check_serializable_read(parts.consensus);
  if (kind == Check::kDisk) return parts.disk_liveness.check();
  if (kind == Check::kCommit) return Status(base::Code::kUnavailable, "this leader's entries do not reach a quorum");
  return {};
}

}  // namespace

bool is_probe(std::string_view path) { return path == "/health" || is_under(path, "/livez") || is_under(path, "/readyz"); }

// Only browsers ask for HTML; scripts keep getting etcd's 404 for the root.
bool is_for_console(std::string_view path, std::string_view accepted) {
  return is_under(path, "/ui") || (path == "/" && accepted.contains("text/html"));
}

HttpResponse answer_during_outage(const cluster::Config& config, const Outage& outage, const rpc::HttpRequest& request) {
  const std::string path = parse_target(request.target).path;
  if (is_under(path, "/livez")) return with_body("text/plain; charset=utf-8", "ok\n");
  if (config.enable_console && is_for_console(path, request.headers.find("accept"))) {
    if (!path.starts_with(kConsoleRoot)) return redirect("GET", std::string(kConsoleRoot));
    if (const PageFile* file = find_console_file(path)) return console_file_response(request, *file);
    HttpResponse refusal = plain_error(503, outage.reason);
    refusal.headers.add("Retry-After", "2");  // By this the page tells the refusal from an error of its call.
    return refusal;
  }
  if (path == "/metrics" && outage.repairs) {
    member::Metrics metrics(config);
    metrics.repairing.set(1);
    metrics.repairs.set_total(*outage.repairs);
    return with_body("text/plain; version=0.0.4; charset=utf-8", metrics.expose());
  }
  return plain_error(503, path == "/health" ? health_json(false, outage.reason) : outage.reason);
}

bool Pages::admit_host(const HttpExchange& exchange) const {
  const rpc::HttpRequest& request = exchange.call->request();
  if (request.secure || config_.host_whitelist.contains("*")) return true;
  if (host_allowed(config_.host_whitelist, host_name(request.headers.find("host")))) return true;
  exchange.finish(unlisted_host_refusal(request));
  return false;
}

bool Pages::admit_browser(Port port, const HttpExchange& exchange) const {
  const rpc::HttpRequest& request = exchange.call->request();
  const std::string& path = exchange.target.path;
  if (parts_.access.enabled() || is_probe(path)) return true;
  const ForeignGet get = port == Port::kClient && is_own_data_route(path) ? ForeignGet::kRefused : ForeignGet::kServed;
  const bool is_local = port == Port::kMetrics ? net::is_local_only(config_.listen_metrics_urls)
                                               : net::is_local_only(config_.listen_client_urls) &&
                                                     net::is_local_only(config_.listen_client_http_urls);
  if (is_local && !config_.set_explicitly.contains("host-whitelist") &&
      may_be_rebound(request, get, config_.advertise_client_urls)) {
    net::Urls own_urls = config_.advertise_client_urls;
    own_urls.append_range(config_.listen_client_urls);
    own_urls.append_range(config_.listen_client_http_urls);
    exchange.finish(foreign_host_refusal(request, own_urls));
    return false;
  }
  // Missing CORS headers only hide the response: a form could still write and delete.
  if (is_trusted(request)) return true;
  exchange.finish(origin_refusal(request));
  return false;
}

// Without --cors, only etcd's own routes answer other origins, and only while authentication is on.
bool Pages::is_trusted(const rpc::HttpRequest& request) const {
  const rpc::Metadata& headers = request.headers;
  const bool has_token = !request.upgrade && !headers.find("authorization").empty();
  const bool is_identified_by_certificate =
      parts_.access.enabled() && !request.tls_common_name.empty() && request.method != "OPTIONS" && !has_token;
  if (is_identified_by_certificate) return may_use_certificate(headers, config_.cors);
  if (!is_cross_origin(headers)) return true;
  const std::string_view origin = headers.find("origin");
  return config_.set_explicitly.contains("cors") && !origin.empty() &&
         (config_.cors.contains("*") || lists_origin(config_.cors, origin));
}

bool Pages::admit_cors(HttpExchange& exchange) const {
  const rpc::HttpRequest& request = exchange.call->request();
  exchange.cors = cors_headers(config_.cors, request.headers.find("origin"));
  if (request.method != "OPTIONS") return true;
  exchange.finish(HttpResponse());
  return false;
}

bool Pages::admit_origin(HttpExchange& exchange) const {
  const rpc::HttpRequest& request = exchange.call->request();
  if (!is_trusted(request)) {
    exchange.finish(origin_refusal(request));
    return false;
  }
  if (is_cross_origin(request.headers)) exchange.cors = named_origin_headers(request.headers.find("origin"));
  if (request.method != "OPTIONS") return true;
  HttpResponse response;
  response.status = 204;
  exchange.finish(std::move(response));
  return false;
}

Pages::Pages(asio::io_context& home, member::Components parts, std::unique_ptr<V2Keys> v2_keys)
    : parts_(std::move(parts)),
      profiles_(home),
      health_monitor_(std::make_shared<HealthMonitor>(parts_)),
      v2_keys_(std::move(v2_keys)) {}

Pages::~Pages() = default;

// The checks before a client request is routed: etcd's access controller, and ServeMux's path cleaning.
bool Pages::admit_http(const ClientSite& site, HttpExchange& exchange) const {
  for (const std::string_view old : {"/v3beta/", "/v3alpha/"}) {  // the gateway's prefixes in etcd 3.3 and 3.2
    if (exchange.target.path.starts_with(old)) exchange.target.path.replace(0, old.size(), "/v3/");
  }
  if (!admit_host(exchange)) return false;
  // Routes that etcd does not have follow the stricter policy of /kv/.
  if (exchange.target.path.starts_with("/v3/browse/") || exchange.target.path == "/openapi.json") {
    return admit_origin(exchange) && !redirect_to_clean_path(exchange, false);
  }
  if (!admit_cors(exchange)) return false;
  const std::string& path = exchange.target.path;
  const bool is_folder = (path == "/v3" && site.gateway != nullptr) || (path == "/kv" && site.rest != nullptr) ||
                         (path == "/ui" && site.console != nullptr) || (path == "/debug/pprof" && profiles_enabled(config_));
  return !redirect_to_clean_path(exchange, is_folder);
}

// Like Go's ServeMux, redirects an unclean path, or a folder's name without its trailing slash.
bool Pages::redirect_to_clean_path(const HttpExchange& exchange, bool is_folder) {
  const std::string& path = exchange.target.path;
  const std::string& method = exchange.call->request().method;
  const std::string clean = is_folder ? path + "/" : method == "CONNECT" ? path : clean_path(path);
  if (clean == path) return false;
  std::string location = escape_path(clean);
  if (!exchange.target.raw_query.empty()) location += "?" + exchange.target.raw_query;
  exchange.finish(redirect(method, location));
  return true;
}

void Pages::serve(Port port, const ClientSite& site, std::shared_ptr<HttpCall> call) {
  HttpExchange exchange{std::move(call), {}, {}};
  const rpc::HttpRequest& request = exchange.call->request();
  exchange.target = parse_target(request.target);
  if (exchange.target.bad_escape) return exchange.finish(bad_request("400 Bad Request"));
  if (request.version_minor > 0 && request.headers.find("host").data() == nullptr) {
    return exchange.finish(bad_request("400 Bad Request: missing required Host header"));
  }
  if (request.target == "*") {  // as in Go's net/http, valid only for OPTIONS
    HttpResponse response;
    response.status = request.method == "OPTIONS" ? 200 : 400;
    response.closes = response.status == 400;
    return exchange.finish(std::move(response));
  }
  const std::string& path = exchange.target.path;
  // The console's files hold no data. With them, the page can show why its calls are refused.
  if (port == Port::kClient && site.console != nullptr) {
    if (const PageFile* file = find_console_file(path)) return exchange.finish(console_file_response(request, *file));
  }
  if (port != Port::kPeer && !admit_browser(port, exchange)) return;
  if (port == Port::kClient) return serve_client(site, std::move(exchange));
  if (port == Port::kMetrics) return serve_monitoring_pages(exchange);
  if (redirect_to_clean_path(exchange, path == "/members/promote" || path == "/raft/stream")) return;
  if (path == "/version") {
    return exchange.finish(exchange.is_get() ? with_body("application/json", version_json(parts_)) : method_not_allowed("GET"));
  }
  if (path == "/leases" || path == "/leases/internal") return serve_leases(std::move(exchange.call), path == "/leases");
  if (!serve_member_page(parts_, exchange.call, path)) exchange.finish(not_found());
}

void Pages::serve_client(const ClientSite& site, HttpExchange exchange) {
  const std::string& path = exchange.target.path;
  if (site.rest != nullptr && path.starts_with(kRestRoot)) {  // Before path cleaning: a key may contain anything.
    if (!admit_host(exchange) || !admit_origin(exchange)) return;
    return site.rest->serve(std::move(exchange.call), std::move(exchange.target), std::move(exchange.cors));
  }
  if (site.console != nullptr && path.starts_with(kConsoleRoot)) {
    if (!admit_host(exchange) || !admit_origin(exchange)) return;
    return site.console->serve(std::move(exchange.call), std::move(exchange.target), std::move(exchange.cors));
  }
  if (v2_keys_ != nullptr && V2Keys::owns(path)) {
    if (!admit_host(exchange)) return;
    const bool is_etcds_route = path.starts_with("/v2/");
    if (!(is_etcds_route ? admit_cors(exchange) : admit_origin(exchange))) return;
    if (const Status& failure = parts_.health.failure(); !failure.ok()) {
      return exchange.finish(plain_error(503, std::string(failure.text())));
    }
    return v2_keys_->serve(exchange.call, exchange.target, exchange.cors);
  }
  if (!admit_http(site, exchange)) return;
  if (site.rest != nullptr && path == "/openapi.json") {
    const PageFile* file = find_page_file("openapi.json");
    if (!exchange.is_get()) return exchange.finish(method_not_allowed("GET"));
    return exchange.finish(with_body(std::string(file->type), std::string(file->text)));
  }
  if (site.gateway != nullptr && path.starts_with("/v3/")) {
    // A browser also presents its client certificate for other origins' pages, which must not act as that user.
    const bool by_certificate = is_trusted(exchange.call->request());
    return site.gateway->serve(std::move(exchange.call), exchange.target, std::move(exchange.cors), by_certificate);
  }
  if (path == "/version") {
    return exchange.finish(exchange.is_get() ? with_body("application/json", version_json(parts_)) : method_not_allowed("GET"));
  }
  if (path == kHealthReportPage) {
    exchange.cors = {};
    if (!admit_origin(exchange)) return;
    if (!exchange.is_get()) return exchange.finish(method_not_allowed("GET"));
    return health_monitor_->serve_report([exchange](HttpResponse response) { exchange.finish(std::move(response)); });
  }
  if (site.console != nullptr && exchange.is_get() && is_for_console(path, exchange.call->request().headers.find("accept"))) {
    return exchange.finish(redirect("GET", std::string(kConsoleRoot)));
  }
  if (path.starts_with("/debug/")) return serve_debug(std::move(exchange));
  serve_monitoring_pages(exchange);
}

// Followers forward lease renewals and TTL queries to the leader here (wire-and-disk 3.8).
void Pages::serve_leases(std::shared_ptr<HttpCall> call, bool renew) {
  if (renew) {  // NOLINT(bugprone-branch-clone): both are empty in a build without failpoints
    FAILPOINT(beforeServeHTTPLeaseRenew);
  } else {
    FAILPOINT(beforeLookupWhenForwardLeaseTimeToLive);
  }
  const rpc::HttpRequest& request = call->request();
  if (request.method != "POST") return call->finish(plain_error(405, "Method Not Allowed"));
  if (request.body.size() > kLeaseBodyBytesMax) {
    HttpResponse response = plain_error(413, "request body too large");
    response.closes = true;
    return call->finish(std::move(response));
  }
  const auto refuse = [call](const Status& status, int otherwise) {
    if (status.code() == base::Code::kNotFound) return call->finish(plain_error(404, "lease not found"));
    if (status == member::errors::timeout_waiting_applied()) {
      return call->finish(plain_error(408, "waiting for node to catch up its applied index has timed out"));
    }
    call->finish(plain_error(otherwise, std::string(status.text())));
  };
  const auto answer = [call](const google::protobuf::MessageLite& message) {
    call->finish(with_body("application/protobuf", message.SerializeAsString()));
  };
  if (renew) {
    etcdserverpb::LeaseKeepAliveRequest asked;
    if (!asked.ParseFromString(request.body)) return call->finish(plain_error(400, "error unmarshalling request"));
    const base::LeaseId id(asked.id());
    const auto respond = [answer, refuse, id](base::Result<int64_t> ttl) {
      if (!ttl.ok()) return refuse(ttl.status(), 400);
      etcdserverpb::LeaseKeepAliveResponse response;
      response.set_id(id.value());
      response.set_ttl(*ttl);
      answer(response);
    };
    if (!may_renew(parts_.access, request, id)) {  // The sender may have applied a grant that this member has not.
      return parts_.consensus.catch_up([this, call, id, respond](const Status& status) {
        if (!status.ok()) return respond(status);
        if (!may_renew(parts_.access, call->request(), id)) return call->finish(plain_error(403, "permission denied"));
        parts_.leases.renew_here(id, respond);
      });
    }
    // A renewal need not wait for our backlog of entries, unless the sender may have applied a revoke that is among them.
    const bool may_overtake = !request.headers.find(member::Leases::kLeaseExistsField).empty();
    return may_overtake ? parts_.leases.renew_ahead(id, respond) : parts_.leases.renew_here(id, respond);
  }
  leasepb::LeaseInternalRequest asked;
  if (!asked.ParseFromString(request.body)) return call->finish(plain_error(400, "error unmarshalling request"));
  const etcdserverpb::LeaseTimeToLiveRequest& inner = asked.leasetimetoliverequest();
  const auto tell = [answer, refuse, id = inner.id()](base::Result<member::Leases::Found> found) {
    if (!found.ok()) return refuse(found.status(), 500);
    leasepb::LeaseInternalResponse out;
    etcdserverpb::LeaseTimeToLiveResponse& response = *out.mutable_leasetimetoliveresponse();
    response.mutable_header();
    response.set_id(id);
    response.set_ttl(found->remaining_s);
    response.set_grantedttl(found->granted_ttl_s);
    for (std::string& key : found->keys) response.add_keys(std::move(key));
    answer(out);
  };
  parts_.leases.find_here(base::LeaseId(inner.id()), inner.keys(), tell);
}

void Pages::serve_monitoring_pages(const HttpExchange& exchange) {
  const std::string& path = exchange.target.path;
  if (path == "/metrics") {
    health_monitor_->on_scrape();
    HttpResponse page = with_body("text/plain; version=0.0.4; charset=utf-8; escaping=underscores", parts_.metrics_text());
    return exchange.finish(rpc::gzip_if_accepted(exchange.call->request(), std::move(page)));
  }
  if (path == "/health") return serve_health(exchange);
  if (path == kCanStopPage) {
    if (!exchange.is_get()) return exchange.finish(method_not_allowed("GET"));
    // Without CORS headers: the page names members, which other origins must not read.
    return serve_can_stop(parts_.consensus.id(), parts_.access, parts_.fitness, exchange.target,
                          [call = exchange.call](HttpResponse page) { call->finish(std::move(page)); });
  }
  if (path == "/readyz" && exchange.target.has("peers") && exchange.is_get()) {
    return parts_.fitness.check_joined([this, exchange](const Status& joined) {
      if (joined.ok()) return serve_checks(exchange, "/readyz");
      exchange.finish(plain_error(503, "[-]peers failed: " + std::string(joined.text())));
    });
  }
  for (const std::string_view root : {"/livez", "/readyz"}) {
    if (is_under(path, root)) return serve_checks(exchange, root);
  }
  exchange.finish(not_found());
}

void Pages::serve_debug(HttpExchange exchange) {
  const std::string& path = exchange.target.path;
  if (path == "/debug/vars") {
    if (!exchange.is_get()) return exchange.finish(method_not_allowed("GET"));
    return exchange.finish(
        with_body("application/json; charset=utf-8", variables_json(member::raft_status_json(parts_.driver.raft()))));
  }
  if (path == "/debug/requests" && config_.log.level == "debug") {
    if (!admit_origin(exchange)) return;  // The page shows keys, and any site could make a local browser request it.
    return exchange.finish(recent_requests_.page(exchange.call->request(), exchange.target));
  }
  constexpr std::string_view kProfiles = "/debug/pprof/";
  if (profiles_enabled(config_) && path.starts_with(kProfiles)) {
    return profiles_.serve(exchange.call, exchange.target, path.substr(kProfiles.size()), exchange.cors);
  }
  exchange.finish(not_found());
}

// Probes of one path can have different results at the same time, so the brief log follows each kind.
static std::string probe_state(const Target& target, bool serializable) {
  return target.path + (serializable ? " serializable" : "") + (target.has("exclude") ? " with exclusions" : "");
}

void Pages::serve_health(const HttpExchange& exchange) {
  const Target& target = exchange.target;
  if (!exchange.is_get()) {
    base::log::warn("/health error", {{"status-code", 405}});
    return exchange.finish(method_not_allowed("GET"));
  }
  bool serializable = false, seen_serializable = false;
  const auto excluded = [&](member::AlarmType type) {
    return std::any_of(target.query.begin(), target.query.end(),
                       [&](const auto& pair) { return pair.first == "exclude" && pair.second == alarm_name(type); });
  };
  for (const auto& [name, value] : target.query) {
    if (name == "serializable" && !seen_serializable) serializable = value == "true", seen_serializable = true;
  }
  const auto answer = [this, exchange, state = probe_state(target, serializable)](const std::string& reason) {
    const bool healthy = reason.empty();
    std::string json = health_json(healthy, reason);
    (healthy ? parts_.environment.metrics.health_success : parts_.environment.metrics.health_failures).add();
    if (healthy) base::log::notice_end(state, "/health succeeds again");
    if (healthy) return exchange.finish(with_body("text/plain; charset=utf-8", std::move(json)));
    base::log::warn("/health error", {{"output", json}, {"status-code", 503}, base::log::begins(state)});
    exchange.finish(plain_error(503, std::move(json)));
  };
  for (const member::Alarm& alarm : parts_.alarms.all()) {
    if (excluded(alarm.type)) continue;
    base::log::warn("serving /health false due to an alarm", {{"alarm", "memberID:" + std::to_string(alarm.member.value()) +
                                                                            " alarm:" + std::string(alarm_name(alarm.type))},
                                                              base::log::hidden()});
    return answer("ALARM " + std::string(alarm_name(alarm.type)));
  }
  if (const Status& failure = parts_.health.failure(); !failure.ok()) return answer(std::string(failure.text()));
  if (!serializable && parts_.consensus.leader() == base::kNoNode) {
    if (!parts_.consensus.is_leaderless()) {  // The election decides.
      return parts_.consensus.catch_up([this, exchange, answer](const Status& status) {
        status.ok() ? serve_health(exchange) : answer("RANGE ERROR:" + std::string(status.text()));
      });
    }
    base::log::warn("serving /health false; no leader", {base::log::hidden()});
    return answer("RAFT NO LEADER");
  }
  const auto on_read = [answer](const Status& read) {
    if (read.ok()) return answer("");
    base::log::warn("serving /health false; Range fails", {{"error", read}, base::log::hidden()});
    answer("RANGE ERROR:" + std::string(read.text()));
  };
  const base::Instant began = parts_.environment.loop.clock().now();
  if (!serializable) return parts_.consensus.linearizable_barrier(counted(parts_, began, on_read));
  counted(parts_, began, on_read)(check_serializable_read(parts_.consensus));
}

void Pages::serve_checks(const HttpExchange& exchange, std::string_view root) {
  const Target& target = exchange.target;
  std::vector<Check> checks;
  if (root == "/livez")
    checks.assign(std::begin(kLivezChecks), std::end(kLivezChecks));
  else
    checks.assign(std::begin(kReadyzChecks), std::end(kReadyzChecks));
  // Listed only when they fail, so that the page of a healthy member equals etcd's.
  if (root == "/livez" && !parts_.disk_liveness.check().ok()) checks.push_back({"disk", Check::kDisk});
  if (root == "/readyz" && parts_.driver.cannot_commit()) checks.push_back({"commit", Check::kCommit});
  if (target.path != root) {
    const std::string_view name = std::string_view(target.path).substr(root.size() + 1);
    std::erase_if(checks, [&](const Check& check) { return check.name != name; });
    if (checks.empty()) return exchange.finish(not_found());
  } else {
    std::string unknown;
    for (const auto& [key, value] : target.query) {
      if (key != "exclude" || value.empty()) continue;
      if (std::erase_if(checks, [&](const Check& check) { return check.name == value; }) == 0) {
        unknown += (unknown.empty() ? "\"" : ",\"") + value + "\"";
      }
    }
    if (!unknown.empty()) base::log::warn("some health checks cannot be excluded", {{"missing-health-checks", unknown}});
  }
  if (!exchange.is_get()) {
    base::log::warn("Health request error", {{"path", target.path}, {"status-code", 405}});
    return exchange.finish(method_not_allowed("GET"));
  }
  // The result is known, and a read could wait for the stalled entries for longer than a probe does.
  if (std::ranges::find(checks, Check::kCommit, &Check::kind) != checks.end()) {
    std::erase_if(checks, [](const Check& check) { return check.kind == Check::kLinearizableRead; });
  }
  const auto answer = [this, exchange, checks, path = target.path, verbose = target.has("verbose"),
                       state = probe_state(target, /*serializable=*/false),
                       type = std::string(root.substr(1))](const Status& linearizable) {
    std::string lines;
    bool healthy = true;
    for (const Check& check : checks) {
      const base::Instant began = parts_.environment.loop.clock().now();
      const Status result = check.kind == Check::kLinearizableRead ? linearizable : run_local_check(parts_, check.kind);
      if (check.kind == Check::kSerializableRead) count_read(parts_, began, result.ok());
      lines += result.ok() ? "[+]" + std::string(check.name) + " ok\n"
                           : "[-]" + std::string(check.name) + " failed: " + std::string(result.text()) + "\n";
      healthy = healthy && result.ok();
      parts_.environment.metrics.record_health_check(type, check.name, result.ok());
    }
    if (!healthy) {
      base::log::error("Health check error",
                       {{"path", path}, {"reason", lines}, {"status-code", 503}, base::log::begins(state)});
      return exchange.finish(plain_error(503, std::move(lines)));
    }
    base::log::notice_end(state, path + " succeeds again");
    HttpResponse response = with_body("text/plain; charset=utf-8", (verbose ? lines : std::string()) + "ok\n");
    response.headers.add("X-Content-Type-Options", "nosniff");
    exchange.finish(std::move(response));
  };
  const bool wants_read =
      std::any_of(checks.begin(), checks.end(), [](const Check& check) { return check.kind == Check::kLinearizableRead; });
  if (wants_read) return parts_.consensus.linearizable_barrier(counted(parts_, parts_.environment.loop.clock().now(), answer));
  answer(Status());
}

}  // namespace web
