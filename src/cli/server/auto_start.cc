#include "cli/server/auto_start.h"

#include <algorithm>
#include <asio.hpp>
#include <csignal>
#include <nlohmann/json.hpp>
#include <optional>

#include "backup/archive.h"
#include "base/bytes.h"
#include "base/log.h"
#include "cli/stop_signal.h"
#include "cli/utl/lock_wait.h"
#include "cluster/member_client.h"
#include "cluster/transport_security.h"
#include "datadir/auto_start/starter.h"
#include "io/real_disk.h"
#include "net/asio_loop.h"
#include "net/listener.h"
#include "net/spawn.h"
#include "peer/handshake.h"
#include "rpc/server.h"
#include "web/http_access.h"

namespace cli {
namespace {

using base::Result;
using base::Status;
using datadir::auto_start::Starter;

constexpr auto kWaitingDrainTimeout = std::chrono::milliseconds(100);
constexpr size_t kWaitingConnectionsMax = 256;

Result<std::vector<backup::Cluster>> list_backup(const cluster::Config& config) {
  constexpr std::string_view kFileUrl = "file://";
  const auto archive = backup::Archive::open(config.backup_url, config.backup_key_file);
  if (!archive.ok()) return archive.status();
  // A missing directory is listed as empty. That is true only if it can be created, and is not behind a broken path.
  if (config.backup_url.starts_with(kFileUrl)) {
    io::RealDisk disk;
    if (Status created = io::make_dirs(disk, config.backup_url.substr(kFileUrl.size())); !created.ok()) return created;
  }
  return (*archive)->clusters();
}

// Ok only if the backup was listed and holds no cluster. Blocking.
Status check_backup_is_empty(const cluster::Config& config) {
  const Result<std::vector<backup::Cluster>> clusters = list_backup(config);
  if (!clusters.ok()) {
    return Status(clusters.status().code(), "the backup cannot be read: " + std::string(clusters.status().text()));
  }
  if (clusters->empty()) return {};
  return Status(base::Code::kFailedPrecondition, "the backup holds cluster " + base::hex(clusters->front().id));
}

bool checks_peer_certificates(const cluster::Config& config) {
  const cluster::TlsConfig& tls = config.peer_tls;
  return tls.has_key_pair() && (tls.client_cert_auth || !tls.trusted_ca_file.empty()) &&
         std::ranges::all_of(config.listen_peer_urls, &net::Url::is_tls);
}

class WaitingProcess {
 public:
  WaitingProcess(const cluster::Config& config, uint64_t seed)
      : config_(config), starter_(config, {loop_, disk_, members_, backup_reader(), seed}) {}
  Status run();

 private:
  std::function<void(Starter::Done)> backup_reader();
  Status open_ports();
  Status listen(rpc::Server& server, const net::Urls& urls, const std::shared_ptr<net::TlsPolicy>& tls);
  rpc::HttpResponse handle_peer_request(const rpc::HttpRequest& request);
  rpc::HttpResponse handle_probe(const rpc::HttpRequest& request) const;
  asio::awaitable<void> close_ports();

  const cluster::Config& config_;
  base::RealClock clock_;
  io::RealDisk disk_;
  asio::io_context home_{1};
  net::AsioLoop loop_{home_, clock_};
  asio::signal_set signals_{home_};
  cluster::HttpMemberClient members_{home_, clock_};
  rpc::Server peer_server_{home_, {}, clock_, rpc::ServerOptions()};
  rpc::Server probe_server_{home_, {}, clock_, rpc::ServerOptions()};
  Starter starter_;
  std::optional<net::WorkerThread> backup_worker_;
};

std::function<void(Starter::Done)> WaitingProcess::backup_reader() {
  if (config_.backup_url.empty()) return nullptr;
  return [this](Starter::Done done) {
    if (!backup_worker_) backup_worker_.emplace(home_, "etcd-backup");
    const auto result = std::make_shared<Status>();
    backup_worker_->submit([this, result] { *result = check_backup_is_empty(config_); },
                           [result, done = std::move(done)] { done(*result); });
  };
}

Status WaitingProcess::listen(rpc::Server& server, const net::Urls& urls, const std::shared_ptr<net::TlsPolicy>& tls) {
  for (const net::Url& url : urls) {
    rpc::ServerOptions options;
    options.serve_grpc = false;
    options.connections_max = kWaitingConnectionsMax;
    options.reuse_port = config_.socket_reuse_port;
    if (url.is_tls()) options.tls = tls;
    Status bound = url.is_unix() ? server.listen_unix(url.address(), std::move(options))
                                 : server.listen_tcp(url.hostname(), url.port_number().value(), std::move(options));
    if (!bound.ok()) return bound;
  }
  return {};
}

Status WaitingProcess::open_ports() {
  const auto peer_tls = cluster::open_tls(config_, cluster::TlsSide::kMembers);
  if (!peer_tls.ok()) return peer_tls.status();
  // A wrong client certificate must stop the start now, before the cluster counts on this member.
  const auto client_tls = cluster::open_tls(config_, cluster::TlsSide::kClients);
  if (!client_tls.ok()) return client_tls.status();
  const Result<peer::DialOptions> dial_options = cluster::dial_options(config_, *peer_tls);
  if (!dial_options.ok()) return dial_options.status();
  members_.set_dialling(*dial_options);
  using Call = std::shared_ptr<rpc::HttpCall>;
  peer_server_.set_http_handler([this](const Call& call) { call->finish(handle_peer_request(call->request())); });
  probe_server_.set_http_handler([this](const Call& call) { call->finish(handle_probe(call->request())); });
  const Status bound = listen(peer_server_, config_.listen_peer_urls, *peer_tls);
  return bound.ok() ? listen(probe_server_, config_.listen_metrics_urls, *client_tls) : bound;
}

rpc::HttpResponse WaitingProcess::handle_peer_request(const rpc::HttpRequest& http) {
  const std::string path = web::parse_target(http.target).path;
  peer::Request request;
  request.header = [&http](std::string_view name) { return http.headers.find(name); };
  starter_.on_peer_request(peer::sender_of(request).urls);
  if (path == datadir::auto_start::kReportPath) {
    if (http.method != "GET") return web::method_not_allowed("GET");
    return web::with_body("application/json", datadir::auto_start::to_json(starter_.report()));
  }
  return web::plain_error(503, "the member has not started yet");
}

rpc::HttpResponse WaitingProcess::handle_probe(const rpc::HttpRequest& request) const {
  const std::string path = web::parse_target(request.target).path;
  if (path == "/livez" || path.starts_with("/livez/")) return web::with_body("text/plain; charset=utf-8", "ok\n");
  const std::string reason = "waiting to start: " + starter_.reason();
  if (path != "/health") return web::plain_error(503, reason);
  const nlohmann::json health = {{"health", "false"}, {"reason", reason}};
  return web::plain_error(503, health.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace));
}

asio::awaitable<void> WaitingProcess::close_ports() {
  co_await peer_server_.stop(kWaitingDrainTimeout);
  co_await probe_server_.stop(kWaitingDrainTimeout);
  home_.stop();
}

Status WaitingProcess::run() {
  // The ports come first, so that a member that is started twice fails before it touches the data directory.
  Status status = open_ports();
  if (status.ok()) status = starter_.open(utl::wait_for_lock(base::Duration(0)));
  const auto finish = [this, &status](const Status& result) {
    status = result;
    net::spawn(home_.get_executor(), "close ports", close_ports());
  };
  signals_.add(SIGINT);
  signals_.add(SIGTERM);
  signals_.async_wait([](const asio::error_code& error, int signal) {
    if (error) return;
    base::log::info("received signal; shutting down", {{"signal", signal == SIGINT ? "interrupt" : "terminated"}});
    end_process(signal, 0);  // Every change to the data directory is already durable.
  });
  loop_.post([this, &status, finish] { status.ok() ? starter_.start(finish) : finish(status); });
  const auto work = asio::make_work_guard(home_);
  home_.run();
  return status;
}

}  // namespace

Status wait_until_startable(const cluster::Config& config, uint64_t seed) {
  if (!checks_peer_certificates(config)) {
    base::log::warn(
        "peer certificates are not checked, so any host that reaches the peer port and knows "
        "--initial-cluster-token can join the cluster; set --peer-client-cert-auth");
  }
  return WaitingProcess(config, seed).run();
}

}  // namespace cli
