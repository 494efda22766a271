#include "rpc/client/http_tunnel.h"

#include <absl/strings/ascii.h>

#include <algorithm>
#include <cstdlib>

#include "base/log.h"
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

// The bytes of an address. An IPv4-mapped IPv6 address yields its IPv4 bytes.
std::string bytes_of(const asio::ip::address& address) {
  const auto text = [](const auto& bytes) { return std::string(bytes.begin(), bytes.end()); };
  if (address.is_v4()) return text(address.to_v4().to_bytes());
  const asio::ip::address_v6 v6 = address.to_v6();
  return v6.is_v4_mapped() ? text(asio::ip::make_address_v4(asio::ip::v4_mapped, v6).to_bytes()) : text(v6.to_bytes());
}

const char* environment(const char* name, const char* other_name) {
  for (const char* variable : {name, other_name}) {
    const char* value = std::getenv(variable);
    if (value != nullptr && *value != '\0') return value;
  }
  return "";
}

}  // namespace

ProxyRules::ProxyRules(std::string_view https_proxy, std::string_view no_proxy) {
  if (https_proxy.empty()) return;
  const Result<net::Url> url = net::parse_url(net::with_default_scheme(https_proxy));
  const Result<uint16_t> port = url.ok() ? url->port_number() : Result<uint16_t>(url.status());
  if (!port.ok() || url->hostname().empty()) {
    base::log::warn("HTTPS_PROXY is not a valid URL; connecting without a proxy");  // The value may contain a password.
    return;
  }
  proxy_.host = url->hostname();
  proxy_.port = *port == 0 ? kDefaultPort : *port;
  proxy_.authorization = net::proxy_authorization(url->userinfo);
  all_direct_ = false;

  while (!no_proxy.empty()) {
    const size_t comma = std::min(no_proxy.find(','), no_proxy.size());
    const std::string entry = absl::AsciiStrToLower(std::string(base::trimmed(no_proxy.substr(0, comma))));
    no_proxy.remove_prefix(std::min(comma + 1, no_proxy.size()));
    if (entry.empty()) continue;
    if (entry == "*") {
      all_direct_ = true;
      return;
    }
    if (entry.find('/') != entry.npos) {
      no_proxy_networks_.push_back(entry);
      continue;
    }
    NoProxyRule rule;
    asio::error_code parse_error;
    std::string host = entry;
    if (const Result<net::HostPort> parts = net::split_host_port(entry); parts.ok()) {
      host = parts->host;
      rule.port = parts->port;
    }
    rule.address = asio::ip::make_address(host, parse_error);
    if (parse_error) {
      if (host.starts_with("*.")) host.erase(0, 1);
      if (host.empty()) continue;
      rule.matches_domain = host.front() != '.';
      rule.suffix = rule.matches_domain ? "." + host : host;
    }
    no_proxy_rules_.push_back(std::move(rule));
  }
}

std::shared_ptr<const ProxyRules> ProxyRules::from_environment() {
  const std::string_view proxy = environment("HTTPS_PROXY", "https_proxy");
  return proxy.empty() ? nullptr : std::make_shared<const ProxyRules>(proxy, environment("NO_PROXY", "no_proxy"));
}

const HttpProxy* ProxyRules::proxy_for(const std::string& host, uint16_t port) const {
  return all_direct_ || bypasses_proxy(absl::AsciiStrToLower(std::string(host)), port) ? nullptr : &proxy_;
}

bool ProxyRules::bypasses_proxy(const std::string& host, uint16_t port) const {
  if (host == "localhost") return true;
  asio::error_code is_name;
  const asio::ip::address address = asio::ip::make_address(host, is_name);
  const std::string without_zone = host.substr(0, host.find('%'));
  const auto contains_host = [&](std::string_view network) { return net::is_in_network(without_zone, network); };
  if (!is_name && (address.is_loopback() || contains_host("127.0.0.0/8"))) return true;
  if (!is_name && std::ranges::any_of(no_proxy_networks_, contains_host)) return true;
  const std::string port_text = std::to_string(port);
  return std::ranges::any_of(no_proxy_rules_, [&](const NoProxyRule& rule) {
    if (!rule.port.empty() && rule.port != port_text) return false;
    if (rule.suffix.empty()) return !is_name && bytes_of(address) == bytes_of(rule.address);
    return is_name && (host.ends_with(rule.suffix) || (rule.matches_domain && host == std::string_view(rule.suffix).substr(1)));
  });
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
