#include "rpc/client/http_tunnel.h"

#include <absl/strings/ascii.h>

#include <algorithm>
#include <cstdlib>

#include "base/log.h"
#include "base/text/split.h"
#include "base/text/trimmed.h"
#include "http1/writer.h"
#include "net/sys.h"
#include "net/timeout.h"
#include "net/url.h"
#include "rpc/grpc_text.h"

namespace rpc {

using base::Code;
using base::Result;
using base::Status;

namespace {

constexpr uint16_t kDefaultPort = 443;  // grpc-go's default for any proxy

const char* environment(const char* name, const char* other_name) {
  for (const char* variable : {name, other_name}) {
    const char* value = std::getenv(variable);
    if (value != nullptr && *value != '\0') return value;
  }
  return "";
}

// One spelling for each IP address: as IPv6, without a zone. Empty for a name.
std::string canonical_address(const std::string& host) {
  asio::error_code error;
  const asio::ip::address address = asio::ip::make_address(host, error);
  if (error) return {};
  if (address.is_v4()) return asio::ip::make_address_v6(asio::ip::v4_mapped, address.to_v4()).to_string();
  return asio::ip::address_v6(address.to_v6().to_bytes()).to_string();
}

bool matches_no_proxy_entry(std::string entry, const std::string& host, uint16_t port) {
  if (entry == "*") return true;
  const std::string address = canonical_address(host);
  if (entry.find('/') != std::string::npos) return net::is_in_network(address, entry);
  if (const Result<net::HostPort> parts = net::split_host_port(entry); parts.ok()) {
    if (!parts->port.empty() && parts->port != std::to_string(port)) return false;
    entry = parts->host;
  }
  if (entry.empty() || canonical_address(entry) != address) return false;
  if (!address.empty()) return true;
  if (entry.starts_with("*.")) entry.erase(0, 1);
  return entry.starts_with('.') ? host.ends_with(entry) : ("." + host).ends_with("." + entry);
}

}  // namespace

ProxyRules::ProxyRules(std::string_view https_proxy, std::string_view no_proxy)
    : exceptions_(base::split(absl::AsciiStrToLower(std::string(no_proxy)), ',')) {
  if (https_proxy.empty()) return;
  const Result<net::Url> url = net::parse_url(net::with_default_scheme(https_proxy));
  if (!url.ok() || !url->port_number().ok() || url->hostname().empty()) {
    // The value may contain a password.
    base::log::warn("HTTPS_PROXY is not a valid URL; connecting without a proxy");
    return;
  }
  const uint16_t port = *url->port_number();
  proxy_ = HttpProxy{url->hostname(), port == 0 ? kDefaultPort : port, net::proxy_authorization(url->userinfo)};
}

const HttpProxy* ProxyRules::proxy_for(const std::string& host, uint16_t port) const {
  const std::string name = absl::AsciiStrToLower(host), address = canonical_address(name);
  if (!proxy_ || name == "localhost" || address == "::1" || net::is_in_network(address, "127.0.0.0/8")) return nullptr;
  for (const std::string& entry : exceptions_) {
    if (matches_no_proxy_entry(std::string(base::trimmed(entry)), name, port)) return nullptr;
  }
  return &*proxy_;
}

std::shared_ptr<const ProxyRules> ProxyRules::from_environment() {
  const std::string_view proxy = environment("HTTPS_PROXY", "https_proxy");
  return proxy.empty() ? nullptr : std::make_shared<const ProxyRules>(proxy, environment("NO_PROXY", "no_proxy"));
}

namespace {

// Sends `request` and reads the response header byte by byte, because the bytes after it belong to the tunnel.
asio::awaitable<Result<std::string>> request_tunnel(net::Stream& stream, std::string request) {
  const Status written = co_await stream.write_all(request);
  if (!written.ok()) co_return Status(written.code(), "failed to write the HTTP request: " + std::string(written.text()));
  std::string response;
  while (!response.ends_with("\r\n\r\n") && !response.ends_with("\n\n")) {
    if (response.size() == kTunnelResponseBytesMax) {
      co_return Status(Code::kUnavailable, "reading server HTTP response: the header is too long");
    }
    char byte = 0;
    const Result<size_t> received = co_await stream.read_some(&byte, 1);
    if (!received.ok()) {
      const std::string why(received.status().code() == Code::kOutOfRange ? "unexpected EOF" : received.status().text());
      co_return Status(Code::kUnavailable, "reading server HTTP response: " + why);
    }
    response += byte;
  }
  co_return response;
}

}  // namespace

asio::awaitable<Result<std::unique_ptr<net::Stream>>> connect_via_proxy(asio::io_context& loop, HttpProxy proxy,
                                                                        std::string host, uint16_t port, std::string user_agent,
                                                                        base::Instant deadline) {
  Result<std::unique_ptr<net::Stream>> stream = co_await net::connect_tcp(loop, proxy.host, proxy.port, deadline);
  if (!stream.ok()) co_return stream.status();
  const std::string target = net::join_host_port(host, port);
  http1::Fields fields(1, {"User-Agent", user_agent});
  if (!proxy.authorization.empty()) fields.emplace_back("Proxy-Authorization", proxy.authorization);
  std::string request;
  http1::append_request_head("CONNECT", target, target, fields, http1::Framing::kNone, 0, request);
  Result<std::string> response = std::string();
  {
    const net::Timeout timeout(loop, deadline, [&stream] { (*stream)->close(); });
    response = co_await request_tunnel(**stream, std::move(request));
  }
  if (!response.ok()) co_return response.status();
  const std::string_view after_version =
      std::string_view(*response).substr(std::min(response->find(' '), response->size() - 1) + 1);
  if (response->starts_with("HTTP/1.") && after_version.starts_with("200")) co_return std::move(*stream);
  co_return Status(Code::kUnavailable, "failed to do connect handshake, response: " + quote(*response));
}

}  // namespace rpc
