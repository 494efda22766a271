// `etcd grpc-proxy`: offers a member's client API and forwards calls to the members. Owner: one loop. Source of behaviour: etcd
// server/proxy/grpcproxy, server/etcdmain/grpc_proxy.go.
#pragma once

#include <array>
#include <memory>
#include <string>
#include <unordered_map>

#include "base/debug/process_metrics.h"
#include "base/metrics.h"
#include "proxy/grpc/forwarder.h"
#include "proxy/grpc/lease_renewals.h"
#include "proxy/grpc/registration.h"
#include "proxy/grpc/watch_hub.h"

namespace proxy::grpc {

class Proxy {
 public:
  // `loop` and `clock` outlive the proxy, and the proxy outlives the server and the loop's run.
  Proxy(asio::io_context& loop, const base::Clock& clock, Config config);

  // Registers every service that a member has, after finding out which endpoints can serve them (Members::start_probes).
  // REQUIRES: the server does not listen yet.
  void add_services(rpc::Server& server);
  // Serves /health, /proxy/health, /metrics and /proxy/metrics. False for any other path.
  bool serve_page(std::shared_ptr<rpc::HttpCall> call);
  // Starts the background tasks that the configuration enables, such as registration and endpoint sync.
  void start();
  // Tells them to end. The proxy no longer answers reads of the keys that it owns.
  void stop();
  // After stop(): waits until the proxy has revoked its leases, and with them its keys and its registration. Gives up after
  // `timeout`; the leases then expire.
  asio::awaitable<void> wait_for_leases(base::Duration timeout);

 private:
  asio::awaitable<void> hold_lease(asio::awaitable<void> task);
  asio::awaitable<void> answer_health(std::shared_ptr<rpc::HttpCall> call, bool watches_too);
  asio::awaitable<void> answer_member_metrics(std::shared_ptr<rpc::HttpCall> call);
  asio::awaitable<base::Status> check_health(bool watches_too);
  struct MethodMetrics {
    std::string type, service, method;
    base::metrics::Counter *started = nullptr, *received = nullptr, *sent = nullptr;
    std::array<base::metrics::Counter*, 17> handled{};  // by status code; null: none yet
  };
  MethodMetrics& metrics_of(std::string_view path, bool streaming);
  void observe(std::string_view path, bool streaming, std::optional<base::Code> ended, base::Duration took);

  asio::io_context& loop_;
  const Config config_;
  const KeySpace keys_;
  Members members_;
  base::metrics::Registry registry_;
  base::metrics::ProcessMetrics process_{registry_};
  ReadMetrics reads_{registry_};
  OpenAccess access_{members_};
  RangeCache cache_;
  Leasing leasing_;
  base::metrics::Family<base::metrics::Counter> started_, handled_, received_, sent_;
  std::unordered_map<const char*, MethodMetrics> methods_;  // by the server's own copy of the path
  Forwarder forwarder_;
  Registration registration_;
  WatchHub watches_;
  LeaseRenewals renewals_;
  int lease_holders_ = 0;                     // running tasks that hold a lease
  asio::steady_timer leases_revoked_{loop_};  // cancelled when the last of them ends
};

}  // namespace proxy::grpc
