#include "lifecycle/standby.h"

#include <utility>

#include "base/json/writer.h"
#include "lifecycle/ports.h"
#include "member/metrics.h"
#include "net/spawn.h"
#include "web/http_access.h"

namespace lifecycle {
namespace {

constexpr auto kStandbyDrainTimeout = std::chrono::milliseconds(100);
constexpr size_t kStandbyConnectionsMax = 256;

rpc::ServerOptions standby_options(const Ports::Group& group) {
  rpc::ServerOptions options = group.options;
  options.serve_grpc = false;
  // On a client port, idle clients must not keep the probes out.
  if (group.kind != web::Port::kClient) options.connections_max = kStandbyConnectionsMax;
  return options;
}

}  // namespace

rpc::HttpResponse answer_probe(const cluster::Config& config, const Condition& condition, const rpc::HttpRequest& request) {
  const std::string path = web::parse_target(request.target).path;
  if (path == "/livez" || path.starts_with("/livez/")) return web::with_body("text/plain; charset=utf-8", "ok\n");
  if (path == "/metrics" && condition.repairs) {
    member::Metrics metrics(config);
    metrics.repairing.set(1);
    metrics.repairs.set_total(*condition.repairs);
    return web::with_body("text/plain; version=0.0.4; charset=utf-8", metrics.expose());
  }
  if (path != "/health") return web::plain_error(503, condition.reason);
  return web::plain_error(503, base::flat_json({{"health", "false"}, {"reason", condition.reason}}));
}

base::Status Standby::serve_probes(Probes where, std::function<Condition()> condition) {
  probe_server_.set_http_handler([this, condition = std::move(condition)](const std::shared_ptr<rpc::HttpCall>& call) {
    call->finish(answer_probe(context_.config, condition(), call->request()));
  });
  for (const Ports::Group& group : context_.ports.groups()) {
    for (const Ports::Port& port : group.ports) {
      if (group.kind == web::Port::kPeer && serves_peers_) continue;
      const bool is_plain_client = group.kind == web::Port::kClient && !port.tls;
      if (group.kind != web::Port::kMetrics && !(is_plain_client && where == Probes::kPlainClientPorts)) {
        port.socket->refuse();
        continue;
      }
      base::Status served = context_.ports.serve(group, port, runtime_.home(), probe_server_, standby_options(group));
      if (!served.ok()) return served;
    }
  }
  return {};
}

base::Status Standby::serve_peers(rpc::HttpHandler handler, std::function<void()> on_close) {
  serves_peers_ = true;
  on_close_ = std::move(on_close);
  peer_server_.set_http_handler(std::move(handler));
  for (const Ports::Group& group : context_.ports.groups()) {
    if (group.kind != web::Port::kPeer) continue;
    for (const Ports::Port& port : group.ports) {
      base::Status served = context_.ports.serve(group, port, runtime_.home(), peer_server_, standby_options(group));
      if (!served.ok()) return served;
    }
  }
  return {};
}

Event Standby::run(std::function<void()> begin) {
  {
    runtime_.loop().post(std::move(begin));
    const std::stop_callback on_stop(context_.stop, [this] { runtime_.loop().post([this] { finish(event::Stopped()); }); });
    runtime_.run();
  }
  runtime_.drain();
  runtime_.discard();
  return *result_;
}

void Standby::finish(Event result) {
  if (is_finished()) return;
  result_ = std::move(result);
  if (on_close_) on_close_();
  net::spawn(runtime_.home().get_executor(), "close the ports", close());
}

asio::awaitable<void> Standby::close() {
  co_await peer_server_.stop(kStandbyDrainTimeout);
  co_await probe_server_.stop(kStandbyDrainTimeout);
  runtime_.stop();
}

}  // namespace lifecycle
