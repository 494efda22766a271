#include "backup/s3/http_route.h"

#include <absl/strings/ascii.h>

#include <algorithm>

#include "base/text/scheme.h"
#include "base/text/split.h"
#include "base/text/trimmed.h"
#include "net/url.h"

namespace backup {
namespace {

using base::Code;
using base::Result;
using base::Status;

std::string variable_in_either_case(const Variable& variable, const std::string& name) {
  const std::string value = variable(name.c_str());
  return std::string(base::trimmed(value.empty() ? variable(absl::AsciiStrToUpper(name).c_str()) : value));
}

bool no_proxy_matches(std::string entry, const std::string& host, uint16_t port) {
  if (entry == "*") return true;
  if (entry.find('/') != std::string::npos) return net::is_in_network(host, entry);
  if (const Result<net::HostPort> split = net::split_host_port(entry); split.ok()) {
    if (split->port != std::to_string(port)) return false;
    entry = split->host;
  }
  const std::string domain(base::trimmed(entry, "*.[]"));
  return !domain.empty() && (host == domain || (!net::is_ip(host) && host.ends_with("." + domain)));
}

}  // namespace

std::optional<HttpUrl> parse_http_url(std::string_view text) {
  const Result<net::Url> url = net::parse_url(text);
  const std::optional<peer::PeerUrl> address = url.ok() ? peer::http_address(*url) : std::nullopt;
  if (!address || address->port == 0) return std::nullopt;
  HttpUrl out;
  out.address = *address;
  out.userinfo = url->userinfo;
  text = text.substr(0, text.find('#'));
  if (const std::optional<base::SchemeCut> cut = base::cut_scheme(text)) text = cut->rest;
  if (const size_t path = text.find_first_of("/?"); path != std::string_view::npos) {
    out.target = (text[path] == '?' ? "/" : "") + std::string(text.substr(path));
  }
  return out;
}

Result<std::optional<HttpUrl>> find_proxy(const Variable& variable, const peer::PeerUrl& address) {
  const std::string name = address.scheme + "_proxy";
  const std::string value = variable_in_either_case(variable, name);
  if (value.empty()) return std::optional<HttpUrl>();
  std::string exceptions = absl::AsciiStrToLower(variable_in_either_case(variable, "no_proxy"));
  std::ranges::replace(exceptions, ' ', ',');
  for (const std::string& entry : base::split(exceptions, ',')) {
    if (no_proxy_matches(entry, absl::AsciiStrToLower(address.host), address.port)) return std::optional<HttpUrl>();
  }
  std::optional<HttpUrl> proxy = parse_http_url(net::with_default_scheme(value));
  if (!proxy) return Status(Code::kInvalidArgument, absl::AsciiStrToUpper(name) + " is not an http:// or https:// URL");
  return proxy;
}

}  // namespace backup
