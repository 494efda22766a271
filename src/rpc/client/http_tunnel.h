// Connects through an HTTP proxy named in the environment. The rules are those of Go's net/http and grpc-go: HTTPS_PROXY names
// the proxy, also for clear-text connections, and NO_PROXY lists the exceptions. Both may be in lower case.
#pragma once

#include <asio.hpp>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "base/status.h"
#include "net/stream.h"

namespace rpc {

struct HttpProxy {
  std::string host;
  uint16_t port = 0;
  std::string authorization;  // value of Proxy-Authorization, or empty
};

class ProxyRules {
 public:
  // `https_proxy` is a URL or host:port. `no_proxy` lists domains (including subdomains; ".a.org" matches only subdomains)
  // and addresses, each with an optional port, networks, or "*". Malformed entries are ignored.
  ProxyRules(std::string_view https_proxy, std::string_view no_proxy);
  // Null when the environment names no proxy.
  static std::shared_ptr<const ProxyRules> from_environment();

  // Returns null for a direct connection. Loopback addresses are never proxied.
  const HttpProxy* proxy_for(const std::string& host, uint16_t port) const;

 private:
  std::optional<HttpProxy> proxy_;
  std::vector<std::string> exceptions_;  // the entries of `no_proxy`, in lower case
};

inline constexpr size_t kTunnelResponseBytesMax = 16 * 1024;

// Opens a CONNECT tunnel to `host`. Fails with the error of connecting to the proxy, or with its response: `failed to do
// connect handshake, response: "HTTP/1.1 403 Forbidden..."`.
asio::awaitable<base::Result<std::unique_ptr<net::Stream>>> connect_via_proxy(asio::io_context& loop, HttpProxy proxy,
                                                                              std::string host, uint16_t port,
                                                                              std::string user_agent, base::Instant deadline);

}  // namespace rpc
