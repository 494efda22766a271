// Routes HTTP requests on the client, metrics and peer ports: access checks first, then the JSON gateway (/v3/), REST (/kv/),
// the console (/ui/), or /health, /livez, /readyz, /version, /metrics, /debug/... and /members. Other paths are answered as by
// Go's ServeMux. Feature map 5.1, 5.3, 5.4. Owner: core loop.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "cluster/config.h"
#include "member/components.h"
#include "rpc/server.h"
#include "web/console.h"
#include "web/debug/profiles.h"
#include "web/debug/recent_requests.h"
#include "web/gateway.h"
#include "web/http_access.h"
#include "web/member_pages.h"
#include "web/rest/rest.h"

namespace member {
class DiskLiveness;
class Health;
class Leases;
}  // namespace member

namespace web {

class HealthMonitor;
class V2Keys;

// The optional parts of a client port; null if disabled.
struct ClientSite {
  std::shared_ptr<Gateway> gateway;
  std::unique_ptr<Rest> rest;
  std::unique_ptr<Console> console;
};

enum class Port { kClient, kMetrics, kPeer };

// /livez, /readyz, their single checks, and /health.
bool is_probe(std::string_view path);
// /ui and below, or the root if `accepted`, the Accept header, shows a browser.
bool is_for_console(std::string_view path, std::string_view accepted);

// Why no member serves a port. Probes need no login, so a reason should name no file.
struct Outage {
  std::string reason;
  // Set while the store awaits its repair: the number of earlier repairs. /metrics then shows the repair.
  std::optional<uint64_t> repairs;
};
// /livez passes, because a restart would only make the outage longer, and the console's files are served. All else is 503 with
// the reason. Any thread.
rpc::HttpResponse answer_during_outage(const cluster::Config& config, const Outage& outage, const rpc::HttpRequest& request);

class Pages {
 public:
  // `v2_keys` is null if the v2 API is not served.
  Pages(asio::io_context& home, member::Components parts, std::unique_ptr<V2Keys> v2_keys);
  ~Pages();
  // `site` belongs to the port that received the call.
  void serve(Port port, const ClientSite& site, std::shared_ptr<rpc::HttpCall> call);
  // The observer of finished calls records them here.
  RecentRequests& recent_requests() { return recent_requests_; }

 private:
  // A request in progress; `cors` is added to its response.
  struct HttpExchange {
    std::shared_ptr<rpc::HttpCall> call;
    Target target;
    rpc::Metadata cors;
    void finish(rpc::HttpResponse response) const { finish_with(*call, cors, std::move(response)); }
    bool is_get() const { return call->request().method == "GET"; }
  };
  // The admit functions respond to a request that they reject, and return false.
  // The defaults that protect a member without authentication from websites (browser_guard.h).
  bool admit_browser(Port port, const HttpExchange& exchange) const;
  bool admit_host(const HttpExchange& exchange) const;
  bool admit_http(const ClientSite& site, HttpExchange& exchange) const;
  // The origin policy of etcd's routes, which only adds headers and answers preflights.
  bool admit_cors(HttpExchange& exchange) const;
  // The request is same-origin, or --cors names its origin.
  bool is_trusted(const rpc::HttpRequest& request) const;
  // The stricter origin policy of routes that etcd does not have.
  bool admit_origin(HttpExchange& exchange) const;
  // Returns true if it responded with a redirect.
  static bool redirect_to_clean_path(const HttpExchange& exchange, bool is_folder);
  void serve_client(const ClientSite& site, HttpExchange exchange);
  void serve_monitoring_pages(const HttpExchange& exchange);
  void serve_health(const HttpExchange& exchange);
  void serve_checks(const HttpExchange& exchange, std::string_view root);
  void serve_debug(HttpExchange exchange);
  void serve_leases(std::shared_ptr<rpc::HttpCall> call, bool renew);

  const member::Components parts_;
  const cluster::Config& config_ = parts_.config;
  Profiles profiles_;
  RecentRequests recent_requests_;
  const std::shared_ptr<HealthMonitor> health_monitor_;
  std::unique_ptr<V2Keys> v2_keys_;  // null: not served
};

}  // namespace web
