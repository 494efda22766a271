#include "rpc/client/endpoint.h"

#include <optional>

#include "base/text/percent.h"
#include "base/text/scheme.h"
#include "net/url.h"

namespace rpc {

using base::Code;
using base::Result;
using base::Status;

Result<Endpoint> parse_endpoint(std::string_view text) {
  constexpr uint16_t kPortDefault = 2379;  // of members, for their clients
  const net::SchemeAndRest split = net::split_scheme(text);
  std::string_view rest = split.rest;
  Endpoint out;
  out.unix_socket = split.is_unix();
  if (!split.scheme.empty()) out.tls = split.is_tls() ? Endpoint::Tls::kAlways : Endpoint::Tls::kNever;
  out.authority = std::string(rest);
  if (out.unix_socket) {
    if (rest.empty()) return Status(Code::kInvalidArgument, "dial unix: missing path");
    out.path = std::string(rest);
    return out;
  }
  // Another scheme, "tcp://a:1", is told whole.
  if (!base::has_scheme(rest)) rest = rest.substr(0, rest.find('/'));
  if (rest.empty()) return Status(Code::kInvalidArgument, "missing address");  // e.g. of a variable that is not set
  const bool in_brackets = rest.front() == '[' && rest.back() == ']';
  const bool has_port = in_brackets ? !net::is_ip(rest.substr(1, rest.find_first_of("%]") - 1)) : rest.find(':') != rest.npos;
  const std::string address = std::string(rest) + (has_port ? "" : ":" + std::to_string(kPortDefault));
  const Result<net::HostPort> parts = net::split_host_port(address);
  if (!parts.ok()) return parts.status();
  const std::optional<uint16_t> port = net::parse_port(parts->port);
  if (!port) return Status(Code::kInvalidArgument, "address " + parts->port + ": invalid port");
  out.host = parts->host.empty() ? "localhost" : parts->host;
  // A URL has the zone of an IPv6 address behind "%25". A bare "%" is accepted too.
  const size_t zone = out.host.find("%25");
  if (!split.scheme.empty() && zone != std::string::npos && zone + 3 < out.host.size())
    out.host = base::percent_decoded(out.host);
  out.port = *port;
  return out;
}

}  // namespace rpc
