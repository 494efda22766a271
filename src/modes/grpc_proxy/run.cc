// Runs the proxy process. It starts in etcd's order: certificates, listener, connection to the members, serving. Source of
// behaviour: etcd server/etcdmain/grpc_proxy.go.
#include <cstdio>

#include "base/debug/heap_profile.h"
#include "base/log.h"
#include "base/os/cgroup.h"
#include "cli/notify.h"
#include "cli/stop_signal.h"
#include "client/client_tls.h"
#include "client/srv_endpoints.h"
#include "cluster/memory_plan.h"
#include "modes/grpc_proxy/grpc_proxy_main.h"
#include "net/asio_loop.h"
#include "net/listener.h"
#include "net/spawn.h"
#include "net/sys.h"
#include "net/tls/self_signed.h"
#include "net/tls/tls_policy.h"
#include "net/url.h"
#include "peer/fetch.h"
#include "proxy/grpc/proxy.h"
#include "rpc/memory_budget.h"
#include "rpc/response_queue.h"
#include "rpc/server.h"
#include "web/browser_guard.h"
#include "web/debug/profiles.h"
#include "web/http_access.h"

namespace cli::grpc_proxy {
namespace {

using base::Code;
using base::Result;
using base::Status;

constexpr auto kDrainTimeout = std::chrono::seconds(1);
constexpr auto kRevokeTimeout = std::chrono::seconds(2);
constexpr auto kMetricsTimeout = std::chrono::minutes(5);
constexpr size_t kRequestBytesMax = 4 << 20;  // grpc-go's default

int version_minor(const std::string& text) { return text == "TLS1.3" ? 3 : text == "TLS1.2" ? 2 : 0; }

class Process {
 public:
  explicit Process(const Options& options) : options_(options), profiles_(loop_) {}
  int run();

 private:
  Status open();
  Status open_tls();
  Status configure_members(proxy::grpc::Config& config);
  Status listen_for_metrics();
  rpc::ServerOptions server_options() const;
  void serve_page(std::shared_ptr<rpc::HttpCall> call);
  asio::awaitable<Result<std::string>> member_metrics();
  asio::awaitable<void> stop_on_signal();

  const Options options_;
  base::RealClock clock_;
  asio::io_context loop_{1};
  web::Profiles profiles_;
  std::shared_ptr<net::TlsPolicy> tls_;  // for clients; null without TLS
  std::string metrics_url_;              // of a member; empty if none is available
  peer::DialOptions dial_options_;       // for metrics_url_
  net::Urls listen_urls_;
  std::unique_ptr<proxy::grpc::Proxy> proxy_;
  std::unique_ptr<rpc::Server> server_;
  // The proxy relays long responses, so it needs little room for whole ones.
  static constexpr size_t kResponseShareBytesMax = 16u << 20;
  const std::shared_ptr<rpc::MemoryBudget> budget_ = std::make_shared<rpc::MemoryBudget>(
      cluster::plan_memory(base::usable_memory_bytes()).client_budget, kResponseShareBytesMax);
  net::AsioLoop tasks_{loop_, clock_};
  rpc::ResponseQueue response_queue_{tasks_, budget_};
  int stop_signal_ = 0;
};

Status Process::open_tls() {
  net::TlsOptions tls;
  tls.cert_file = options_.cert_file;
  tls.key_file = options_.key_file;
  tls.trusted_ca_file = options_.trusted_ca_file;
  const bool has_files = !tls.cert_file.empty() || !tls.key_file.empty() || !tls.trusted_ca_file.empty();
  if (!has_files && !options_.auto_tls) return {};
  if (has_files && tls.cert_file.empty() && tls.key_file.empty()) {
    return Status(Code::kInvalidArgument,
                  "cannot listen on TLS for " + options_.listen_addr + ": KeyFile and CertFile are not presented");
  }
  if (!has_files) {
    const std::string folder = options_.data_dir + "/fixtures/proxy";
    const Result<net::HostPort> address = net::split_host_port(options_.listen_addr);
    const std::vector<std::string> hosts(1, address.ok() ? address->host : options_.listen_addr);
    if (Status created = net::make_self_signed(folder, hosts, options_.self_signed_cert_validity); !created.ok())
      return created;
    tls.cert_file = folder + "/cert.pem";
    tls.key_file = folder + "/key.pem";
  }
  tls.crl_file = options_.client_crl_file;
  tls.check_client_names = false;
  tls.prefer_http2 = true;
  tls.cipher_suites = options_.cipher_suites;
  tls.version_min = version_minor(options_.tls_min_version);
  tls.version_max = version_minor(options_.tls_max_version);
  base::log::info("gRPC proxy server TLS", {{"tls-info", "cert = " + tls.cert_file + ", key = " + tls.key_file +
                                                             ", trusted-ca = " + tls.trusted_ca_file}});
  Result<std::shared_ptr<net::TlsPolicy>> policy = net::TlsPolicy::open(tls);
  if (!policy.ok()) return policy.status();
  tls_ = std::move(*policy);
  return {};
}

Status Process::configure_members(proxy::grpc::Config& config) {
  std::vector<std::string> endpoints = options_.endpoints;
  if (!options_.discovery_srv.empty()) {
    const Result<std::vector<client::SrvEndpoint>> found =
        client::look_up_srv_endpoints(options_.discovery_srv, options_.discovery_srv_name);
    if (!found.ok()) return found.status();
    endpoints.clear();
    for (const client::SrvEndpoint& endpoint : *found) {
      if (endpoint.tls || options_.insecure_discovery) endpoints.push_back(endpoint.url());
    }
    if (endpoints.empty()) {
      return Status(Code::kUnavailable, "SRV records of " + options_.discovery_srv + " contain no TLS endpoint");
    }
  }
  if (endpoints.empty()) return Status(Code::kInvalidArgument, "etcdclient: no available endpoints");
  client::TlsFiles files;
  files.certificate = options_.cert;
  files.key = options_.key;
  files.trusted_ca = options_.cacert;
  files.insecure_skip_verify = options_.insecure_skip_tls_verify;
  files.no_common_name = true;  // Otherwise members would treat every client as the user named in the certificate.
  Result<std::shared_ptr<net::TlsPolicy>> tls = client::open_tls(files, endpoints.front());
  if (!tls.ok()) return tls.status();
  if (*tls != nullptr && options_.insecure_skip_tls_verify) {
    base::log::warn(
        "--insecure-skip-tls-verify is set: the proxy accepts any certificate, so anyone on the network path "
        "can pose as a member");
  }
  net::TlsOptions metrics_tls;
  metrics_tls.client_cert_file = options_.cert;
  metrics_tls.client_key_file = options_.key;
  metrics_tls.trusted_ca_file = options_.cacert;
  metrics_tls.skip_verify = options_.insecure_skip_tls_verify;
  metrics_tls.only_dials = true;
  Result<std::shared_ptr<net::TlsPolicy>> policy = net::TlsPolicy::open(metrics_tls);
  if (!policy.ok()) return policy.status();
  dial_options_.tls = std::move(*policy);
  const std::vector<std::string> urls = client::with_scheme(endpoints, *tls != nullptr);
  metrics_url_ = urls[static_cast<uint64_t>(clock_.unix_ns()) / 1000 % urls.size()];  // spreads proxies over the members
  if (!metrics_url_.starts_with("unix")) metrics_url_ = net::with_default_scheme(metrics_url_);

  config.members.endpoints = urls;
  config.members.tls = std::move(*tls);
  config.members.keepalive_time = options_.dial_keepalive_time;
  config.members.keepalive_without_calls = options_.permit_without_stream;
  if (options_.dial_keepalive_timeout.count() > 0) config.members.keepalive_timeout = options_.dial_keepalive_timeout;
  if (options_.send_bytes_max > 0) config.members.send_bytes_max = static_cast<size_t>(options_.send_bytes_max);
  if (options_.receive_bytes_max > 0) config.members.message_bytes_max = static_cast<size_t>(options_.receive_bytes_max);
  return {};
}

asio::awaitable<Result<std::string>> Process::member_metrics() {
  const std::optional<peer::PeerUrl> address = peer::parse_peer_url(metrics_url_);
  if (!address) co_return Status(Code::kInvalidArgument, "invalid member URL: " + metrics_url_);
  peer::Question request;
  request.address = *address;
  request.target = "/metrics";
  Result<peer::Answer> response =
      co_await peer::fetch(loop_, dial_options_, std::move(request), clock_.now() + kMetricsTimeout);
  if (!response.ok()) co_return response.status();
  co_return std::move(response->body);
}

rpc::ServerOptions Process::server_options() const {
  rpc::ServerOptions out;
  // A client may send whatever the proxy may pass on to a member.
  out.message_bytes_max = std::max(kRequestBytesMax, static_cast<size_t>(std::max<int64_t>(0, options_.send_bytes_max)));
  out.concurrent_streams_max = static_cast<uint32_t>(std::min<uint64_t>(options_.concurrent_streams_max, 0xffffffff));
  out.keepalive_min_time = options_.keepalive_min_time;
  if (options_.keepalive_interval.count() > 0) out.keepalive_interval = options_.keepalive_interval;
  if (options_.keepalive_timeout.count() > 0) out.keepalive_timeout = options_.keepalive_timeout;
  out.tls = tls_;
  return out;
}

void Process::serve_page(std::shared_ptr<rpc::HttpCall> call) {
  if (auto refusal = web::refuse_websites(call->request(), listen_urls_)) return call->finish(std::move(*refusal));
  if (proxy_->serve_page(call)) return;
  constexpr std::string_view kProfiles = "/debug/pprof/";
  const web::Target target = web::parse_target(call->request().target);
  if (options_.enable_pprof && target.path.starts_with(kProfiles)) {
    return profiles_.serve(std::move(call), target, target.path.substr(kProfiles.size()), {});
  }
  call->finish(web::not_found());
}

Status Process::listen_for_metrics() {
  if (options_.metrics_addr.empty()) return {};
  const Result<net::Url> url = net::parse_url(options_.metrics_addr);
  if (!url.ok() || url->host.empty()) {
    return Status(Code::kInvalidArgument, "cannot parse \"" + options_.metrics_addr + "\"");
  }
  const Result<uint16_t> port = url->port_number();
  if (!port.ok()) return port.status();
  listen_urls_.push_back(*url);
  rpc::ServerOptions options = server_options();
  options.serve_grpc = false;
  if (!url->is_tls()) options.tls = nullptr;
  if (url->is_tls() && tls_ == nullptr) {
    return Status(Code::kInvalidArgument,
                  "cannot listen on TLS for " + url->address() + ": KeyFile and CertFile are not presented");
  }
  const Status listening = server_->listen_tcp(url->hostname(), *port, std::move(options));
  if (listening.ok()) base::log::info("gRPC proxy listening for metrics", {{"address", url->text}});
  return listening;
}

Status Process::open() {
  if (Status tls = open_tls(); !tls.ok()) return tls;
  const Result<net::HostPort> address = net::split_host_port(options_.listen_addr);
  if (!address.ok()) return Status(Code::kInvalidArgument, "listen tcp: " + std::string(address.status().text()));
  const Result<net::Url> url = net::parse_url("http://" + options_.listen_addr);
  const Result<uint16_t> port = url.ok() ? url->port_number() : url.status();
  if (!port.ok()) return port.status();
  Result<std::unique_ptr<net::Listener>> listener = net::Listener::tcp(loop_, address->host, *port);
  if (!listener.ok()) return listener.status();
  listen_urls_.push_back(*url);
  base::log::info("listening for gRPC proxy client requests", {{"address", options_.listen_addr}});

  proxy::grpc::Config config;
  if (Status status = configure_members(config); !status.ok()) return status;
  config.members.budget = budget_;
  config.sync_interval = options_.auto_sync_interval;
  config.advertise_url = options_.advertise_client_url;
  config.resolver_prefix = options_.resolver_prefix;
  config.resolver_ttl = options_.resolver_ttl;
  config.key_prefix = options_.key_prefix;
  config.leasing_prefix = options_.leasing_prefix;
  config.ordered_reads = options_.serializable_ordering;
  config.logs_calls = options_.logs_calls;
  config.member_metrics = [this] { return member_metrics(); };
  proxy_ = std::make_unique<proxy::grpc::Proxy>(loop_, clock_, std::move(config));
  server_ = std::make_unique<rpc::Server>(loop_, std::vector<asio::io_context*>(), clock_, server_options());
  server_->set_memory_budget(budget_);
  proxy_->add_services(*server_);
  server_->set_http_handler([this](std::shared_ptr<rpc::HttpCall> call) { serve_page(std::move(call)); });
  server_->listen(std::move(*listener), server_options());
  if (Status metrics = listen_for_metrics(); !metrics.ok()) return metrics;
  proxy_->start();
  base::log::info("started gRPC proxy", {{"address", options_.listen_addr}});
  (void)notify_service_manager("READY=1");
  return {};
}

asio::awaitable<void> Process::stop_on_signal() {
  stop_signal_ = co_await wait_for_stop_signal();
  response_queue_.stop();
  proxy_->stop();
  co_await server_->stop(kDrainTimeout);
  co_await proxy_->wait_for_leases(kRevokeTimeout);
  base::log::info("stop listening gRPC proxy client requests", {{"address", options_.listen_addr}});
  loop_.stop();
}

int Process::run() {
  if (const Status opened = open(); !opened.ok()) {
    base::log::flush();
    (void)std::fprintf(stderr, "%s\n", std::string(opened.text()).c_str());
    return 1;
  }
  net::spawn(loop_.get_executor(), "grpc proxy", stop_on_signal());
  loop_.run();
  end_process(stop_signal_, 0);
}

}  // namespace

int run(const Options& options, const std::vector<std::string>& command_line) {
  base::log::Options log;
  if (options.debug) log.level = base::log::Level::kDebug;
  (void)base::log::configure(log);
  base::log::info("Running: ", {{"args", command_line}});
  net::raise_descriptor_limit();
  if (options.enable_pprof) base::heap_profile::start();
  return Process(options).run();
}

}  // namespace cli::grpc_proxy
