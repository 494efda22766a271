// Connections through an HTTP proxy, for clients that the environment tells to use one. Names and rules are those of Go's
// net/http and grpc-go: HTTPS_PROXY says where it is, for clear text too, NO_PROXY for whom it is not; both also in lower case.
#pragma once

#include <asio.hpp>
#include <memory>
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
  std::string authorization;  // of the field Proxy-Authorization; empty: none
};

// That field for `userinfo`, the user and password of the proxy's URL as they stand there. Empty for nobody.
std::string proxy_authorization(std::string_view userinfo);

class ProxyRules {
 public:
  // `https_proxy`: a URL, or host:port. `no_proxy`: names (with all below them; ".a.org" for those below alone), addresses and
  // networks, each with a port or for all, and "*". What cannot be read is passed over.
  ProxyRules(std::string_view https_proxy, std::string_view no_proxy);
  // Null when the environment names no proxy.
  static std::shared_ptr<const ProxyRules> from_environment();

  // Null: connect directly, as always to this machine itself.
  const HttpProxy* proxy_for(const std::string& host, uint16_t port) const;

 private:
  struct Exception {
    std::string suffix;   // ".a.org"; empty: an address or a network
    bool itself = false;  // "a.org" too
    std::string port;     // empty: any
    asio::ip::address address;
    int prefix_bits = -1;  // of a network
  };
  bool is_excepted(const std::string& host, uint16_t port) const;

  HttpProxy proxy_;
  bool all_direct_ = true;
  std::vector<Exception> exceptions_;
};

inline constexpr size_t kTunnelAnswerBytesMax = 16 * 1024;

// A stream to `host` that the proxy made at our request (CONNECT). Errors: those of connecting to the proxy, or what it said:
// `failed to do connect handshake, response: "HTTP/1.1 403 Forbidden..."`.
asio::awaitable<base::Result<std::unique_ptr<net::Stream>>> connect_through(asio::io_context& loop, HttpProxy proxy,
                                                                            std::string host, uint16_t port,
                                                                            std::string user_agent, base::Instant deadline);

}  // namespace rpc
