#include "lifecycle/ports.h"

#include <absl/strings/ascii.h>

#include <algorithm>
#include <string>
#include <utility>

#include "base/log.h"
#include "cluster/descriptors.h"
#include "cluster/transport_security.h"
#include "cluster/v2_store.h"
#include "io/file_descriptors.h"
#include "net/sys.h"
#include "web/http_access.h"
#include "web/peer_port.h"

namespace lifecycle {
namespace {

using base::Status;

// An append holds up to 1 MiB of entries, or a single larger one, up to the request limit of this member or of a sender with
// different flags.
constexpr size_t kPeerBodyBytesMin = 16u << 20;

// What Go's HTTP server adds to the response of a gRPC call without an Origin header.
std::vector<std::pair<std::string, std::string>> tls_call_headers(const cluster::Config& config) {
  std::vector<std::pair<std::string, std::string>> headers;
  const rpc::Metadata cors = web::cors_headers(config.cors, {});
  for (const auto& [name, value] : cors.fields()) headers.emplace_back(absl::AsciiStrToLower(name), value);
  for (const char* name : {"Grpc-Status", "Grpc-Message", "Grpc-Status-Details-Bin"}) headers.emplace_back("trailer", name);
  return headers;
}

// A Raft stream is cut if a write waits for --raft-write-timeout. This much leaves in a second at 1 Mbit/s.
constexpr int kPeerUnsentBytesMax = 128 * 1024;

rpc::ServerOptions rpc_options(const cluster::Config& config, web::Port kind, bool grpc, bool http) {
  rpc::ServerOptions options;
  options.message_bytes_max = config.max_request_bytes + cluster::kRequestOverheadBytes;
  options.concurrent_streams_max = config.max_concurrent_streams;
  options.keepalive_min_time = config.grpc_keepalive_min_time;
  options.keepalive_interval = config.grpc_keepalive_interval;
  options.keepalive_timeout = config.grpc_keepalive_timeout;
  // A request in JSON may be longer than its message: base64 by a third, \u escapes up to six times.
  options.http_body_bytes_max = 4 * options.message_bytes_max;
  if (config.enable_v2) options.http_body_bytes_max = std::max(options.http_body_bytes_max, cluster::kV2BodyBytesMax);
  options.serve_grpc = grpc;
  options.serve_http = http;
  if (config.enable_rest) options.refusal_json = &web::rest_refusal_json;
  if (kind == web::Port::kPeer) {
    options.http_body_bytes_max = std::max<size_t>(kPeerBodyBytesMin, 2 * size_t{config.max_request_bytes});
    options.streams_body = &web::PeerPort::streams_body;
  }
  if (kind == web::Port::kClient) options.is_duplex = &web::Gateway::is_duplex;
  if (kind == web::Port::kClient && http) options.tls_call_headers = tls_call_headers(config);
  return options;
}

bool has_port_zero(const net::Url& url) {
  const base::Result<uint16_t> number = url.port_number();
  return !url.is_unix() && number.ok() && *number == 0;
}

net::Url with_chosen_port(const net::Url& url, uint16_t port) {
  if (!has_port_zero(url)) return url;
  const base::Result<net::Url> chosen = net::parse_url(url.scheme + "://" + net::join_host_port(url.hostname(), port));
  return chosen.ok() ? *chosen : url;
}

}  // namespace

Failure Ports::bind(const cluster::Config& config) {
  base::log::info("configuring peer listeners", {{"listen-peer-urls", texts(config.listen_peer_urls)}});
  base::Result<std::shared_ptr<net::TlsPolicy>> peer_tls = cluster::open_tls(config, cluster::TlsSide::kMembers);
  Status status = peer_tls.status();
  if (status.ok()) status = bind(config, web::Port::kPeer, config.listen_peer_urls, false, true);
  if (!status.ok()) {
    base::log::error("creating peer listener failed", {{"error", status}, base::log::hidden()});
    return {status};
  }
  peer_tls_ = std::move(*peer_tls);

  base::log::info("configuring client listeners", {{"listen-client-urls", texts(config.listen_client_urls)}});
  base::Result<std::shared_ptr<net::TlsPolicy>> client_side = cluster::open_tls(config, cluster::TlsSide::kClients);
  if (!client_side.ok()) return {client_side.status(), "listener failed"};
  client_tls_ = std::move(*client_side);
  status = bind(config, web::Port::kClient, config.listen_client_urls, true, config.listen_client_http_urls.empty());
  if (status.ok()) status = bind(config, web::Port::kClient, config.listen_client_http_urls, false, true);
  if (status.ok()) status = bind(config, web::Port::kMetrics, config.listen_metrics_urls, false, true);
  if (!status.ok()) return {status};

  base::Result<peer::DialOptions> dialing = cluster::dial_options(config, peer_tls_);
  if (dialing.ok()) dial_options_ = std::move(*dialing);
  return {dialing.status()};
}

Status Ports::bind(const cluster::Config& config, web::Port kind, const net::Urls& urls, bool grpc, bool http) {
  if (urls.empty()) return {};
  Group group{kind, rpc_options(config, kind, grpc, http), {}};
  const cluster::DescriptorShares shares = cluster::share_descriptors(net::descriptor_limit());
  // The kernel's table is as long as the highest descriptor. Under a higher limit, files matter little.
  constexpr size_t kTightLimitMax = 16384;
  if (const size_t limit = net::descriptor_limit(); limit <= kTightLimitMax) {
    io::place_file_descriptors_from(static_cast<int>(limit - shares.reserved_from_peers));
  }
  net::ListenOptions options;
  options.reuse_port = config.socket_reuse_port;
  options.descriptors_kept = kind == web::Port::kClient ? shares.reserved_from_clients : shares.reserved_from_peers;
  if (kind == web::Port::kPeer) options.unsent_bytes_max = kPeerUnsentBytesMax;
  std::vector<std::string> addresses;
  for (const net::Url& url : urls) addresses.push_back(url.address());
  for (const net::Url& url : urls) {
    options.one_family = net::lists_both_wildcards(addresses, url.port());
    auto port = std::ranges::find_if(group.ports, [&url](const Port& p) { return p.urls.front().address() == url.address(); });
    if (kind != web::Port::kClient || port == group.ports.end()) {
      base::Result<std::unique_ptr<net::BoundPort>> socket = net::BoundPort::bind(url, options);
      if (!socket.ok()) return socket.status();
      port = group.ports.insert(group.ports.end(), Port{std::move(*socket), {}});
    }
    port->urls.push_back(url);
    (url.is_tls() ? port->tls : port->clear_text) = true;
  }
  groups_.push_back(std::move(group));
  return {};
}

BoundUrls Ports::urls() const {
  BoundUrls all;
  for (const Group& group : groups_) {
    std::vector<std::string>& list = group.kind == web::Port::kPeer      ? all.peer
                                     : group.kind == web::Port::kMetrics ? all.metrics
                                     : group.options.serve_grpc          ? all.client
                                                                         : all.client_http;
    for (const Port& port : group.ports) {
      for (const net::Url& url : port.urls) list.push_back(with_chosen_port(url, port.socket->port()).text);
    }
  }
  return all;
}

void Ports::fill_in_advertised(net::Urls* advertised) const {
  const auto group = std::ranges::find(groups_, web::Port::kClient, &Group::kind);
  if (group == groups_.end()) return;
  for (net::Url& url : *advertised) {
    // A listen URL with the same host comes first.
    for (const bool needs_same_host : {true, false}) {
      const auto fits = [&](const net::Url& listened) {
        return has_port_zero(listened) && listened.scheme == url.scheme && (!needs_same_host || listened.host == url.host);
      };
      for (const Port& port : group->ports) {
        if (std::ranges::any_of(port.urls, fits)) url = with_chosen_port(url, port.socket->port());
      }
    }
  }
}

Status Ports::listen(web::Port kind) {
  for (const Group& group : groups_) {
    if (group.kind != kind) continue;
    for (const Port& port : group.ports) {
      if (Status listening = port.socket->listen(); !listening.ok()) return listening;
    }
  }
  return {};
}

void Ports::refuse(web::Port kind) {
  for (const Group& group : groups_) {
    if (group.kind != kind) continue;
    for (const Port& port : group.ports) port.socket->refuse();
  }
}

Status Ports::serve(const Group& group, const Port& port, asio::io_context& home, rpc::Server& server,
                    rpc::ServerOptions options) const {
  base::Result<std::unique_ptr<net::Listener>> listener = port.socket->accept_on(home);
  if (!listener.ok()) return listener.status();
  if (port.tls) {
    const bool is_peer = group.kind == web::Port::kPeer;
    options.tls = is_peer ? peer_tls_ : client_tls_;
    options.or_clear_text = port.clear_text;
    options.rejected_text = is_peer ? "rejected connection on peer endpoint" : "rejected connection on client endpoint";
  }
  server.listen(std::move(*listener), std::move(options));
  return {};
}

}  // namespace lifecycle
