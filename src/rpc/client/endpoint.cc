#include "rpc/client/endpoint.h"

#include <algorithm>
#include <optional>

#include "net/url.h"

namespace rpc {

using base::Code;
using base::Result;
using base::Status;

namespace {

constexpr uint16_t kPortDefault = 2379;  // of members, for their clients

bool take_prefix(std::string_view* text, std::string_view prefix) {
  if (text->substr(0, prefix.size()) != prefix) return false;
  text->remove_prefix(prefix.size());
  return true;
}

std::optional<uint16_t> parse_port(std::string_view text) {
  uint32_t port = 0;
  if (text.empty() || text.size() > 5) return std::nullopt;
  for (char c : text) {
    if (c < '0' || c > '9') return std::nullopt;
    port = port * 10 + static_cast<uint32_t>(c - '0');
  }
  if (port > 65535) return std::nullopt;
  return static_cast<uint16_t>(port);
}

}  // namespace

std::string with_lower_scheme(std::string_view endpoint) {
  std::string out(endpoint);
  for (const std::string_view scheme : {"https://", "http://", "unixs:", "unix:"}) {
    const auto same = [](char given, char known) { return (given >= 'A' && given <= 'Z' ? given + 32 : given) == known; };
    if (out.size() < scheme.size() ||
        !std::equal(scheme.begin(), scheme.end(), out.begin(), [&](char known, char given) { return same(given, known); })) {
      continue;
    }
    return out.replace(0, scheme.size(), scheme);
  }
  return out;
}

Result<Endpoint> parse_endpoint(std::string_view given) {
  Endpoint out;
  const std::string text = with_lower_scheme(given);
  std::string_view rest = text;
  if (take_prefix(&rest, "unixs://") || take_prefix(&rest, "unixs:")) {
    out.unix_socket = true;
    out.tls = Endpoint::Tls::kAlways;
  } else if (take_prefix(&rest, "unix://") || take_prefix(&rest, "unix:")) {
    out.unix_socket = true;
    out.tls = Endpoint::Tls::kNever;
  } else if (take_prefix(&rest, "https://")) {
    out.tls = Endpoint::Tls::kAlways;
  } else if (take_prefix(&rest, "http://")) {
    out.tls = Endpoint::Tls::kNever;
  }
  out.authority = std::string(rest);
  if (out.unix_socket) {
    if (rest.empty()) return Status(Code::kInvalidArgument, "dial unix: missing path");
    out.path = std::string(rest);
    return out;
  }
  // Another scheme, "tcp://a:1", is told whole.
  if (rest.find("://") == rest.npos) rest = rest.substr(0, rest.find('/'));
  if (rest.empty()) return Status(Code::kInvalidArgument, "missing address");  // e.g. of a variable that is not set
  const bool in_brackets = rest.front() == '[' && rest.back() == ']';
  const bool has_port = in_brackets ? !net::is_ip(rest.substr(1, rest.find_first_of("%]") - 1)) : rest.find(':') != rest.npos;
  const std::string address = std::string(rest) + (has_port ? "" : ":" + std::to_string(kPortDefault));
  const Result<net::HostPort> parts = net::split_host_port(address);
  if (!parts.ok()) return parts.status();
  const std::optional<uint16_t> port = parse_port(parts->port);
  if (!port) return Status(Code::kInvalidArgument, "address " + parts->port + ": invalid port");
  out.host = parts->host.empty() ? "localhost" : parts->host;
  out.port = *port;
  return out;
}

}  // namespace rpc
