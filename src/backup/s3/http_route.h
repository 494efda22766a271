// HTTP URLs, and the proxy through which each is reached. Pure; any thread.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "backup/s3/aws_config.h"
#include "base/status.h"
#include "peer/handshake.h"

namespace backup {

struct HttpUrl {
  peer::PeerUrl address;
  std::string userinfo;      // percent-encoded; empty if there is none
  std::string target = "/";  // path and query, as written
};
// nullopt unless `text` is an http:// or https:// URL with a host and a valid port.
std::optional<HttpUrl> parse_http_url(std::string_view text);

// The proxy that https_proxy or http_proxy (also in upper case) names for `address`; nullopt for a direct connection.
// no_proxy lists the exceptions: "*", domains with their subdomains, IP addresses, either with a port, and CIDR ranges.
// The error does not show the proxy's URL, which may hold a password.
base::Result<std::optional<HttpUrl>> find_proxy(const Variable& variable, const peer::PeerUrl& address);

}  // namespace backup
