#include "lifecycle/start/standby.h"

#include <utility>

#include "lifecycle/service/file_watch.h"
#include "net/spawn.h"
#include "web/browser_guard.h"

namespace lifecycle {

rpc::ServerOptions standby_options(const Ports::Group& group) {
  constexpr size_t kConnectionsMax = 256;
  rpc::ServerOptions options = group.options;
  options.serve_grpc = false;
  options.serve_http2 = group.kind != web::Port::kClient;
  // On a client port, idle clients must not keep the probes out.
  if (group.kind != web::Port::kClient) options.connections_max = kConnectionsMax;
  return options;
}

base::Status Standby::serve_peers(rpc::HttpHandler handler, std::function<void()> on_close) {
  serves_peers_ = true;
  on_close_ = std::move(on_close);
  peer_server_.set_http_handler([this, serve = std::move(handler)](std::shared_ptr<rpc::HttpCall> call) {
    std::optional<rpc::HttpResponse> website = web::refuse_websites(call->request(), context_.config.listen_peer_urls);
    website ? call->finish(std::move(*website)) : serve(std::move(call));
  });
  for (const Ports::Group& group : context_.ports.groups()) {
    if (group.kind != web::Port::kPeer) continue;
    for (const Ports::Port& port : group.ports) {
      base::Status served = context_.ports.serve(group, port, runtime_.home(), peer_server_, standby_options(group));
      if (!served.ok()) return served;
    }
  }
  return {};
}

void Standby::watch_directories() {
  runtime_.loop().after(kFileCheckInterval, [this] {
    const base::Status in_place = context_.directories->check_in_place();
    in_place.ok() ? watch_directories() : finish(Failure{in_place, kDirectoryGone});
  });
}

Event Standby::run_once(const std::function<void()>& begin) {
  result_.reset();
  // Before any queued handler, which could change what the plan has just seen.
  begin();
  if (!serves_peers_) context_.ports.refuse(web::Port::kPeer);
  const std::stop_callback on_stop(context_.stop, [this] { runtime_.loop().post([this] { finish(event::Stopped()); }); });
  if (!is_finished()) runtime_.run();
  return result_.value();
}

void Standby::close() {
  finish(event::Stopped());  // What is still queued must find the step finished.
  if (on_close_) on_close_();
  net::spawn(runtime_.home().get_executor(), "close the ports", close_ports());
  runtime_.run();
  runtime_.drain();
  runtime_.discard();
}

Event Standby::run(const std::function<void()>& begin) {
  Event result = run_once(begin);
  close();
  return result;
}

void Standby::finish(Event result) {
  if (is_finished()) return;
  result_ = std::move(result);
  runtime_.stop();
}

asio::awaitable<void> Standby::close_ports() {
  co_await peer_server_.stop(kStandbyDrainTimeout);
  runtime_.stop();
}

}  // namespace lifecycle
