#include "web/browser_guard.h"

#include <absl/strings/ascii.h>
#include <absl/strings/str_join.h>

#include <algorithm>
#include <set>
#include <string>

#include "base/log.h"
#include "base/text/quote.h"
#include "base/text/shell_word.h"
#include "net/local_only.h"
#include "web/http_access.h"

namespace web {
namespace {

bool may_be_from_browser(const rpc::HttpRequest& request, ForeignGet get) {
  if (request.headers.find("origin").data() != nullptr) return true;
  return get == ForeignGet::kRefused && !request.upgrade && (request.method == "GET" || request.method == "HEAD");
}

std::string normalized_name(std::string host) {
  if (host.ends_with('.')) host.pop_back();
  absl::AsciiStrToLower(&host);
  return host;
}

// Browsers resolve localhost and the names below it themselves (RFC 6761).
bool is_foreign_name(std::string_view host_header, const net::Urls& own_urls) {
  const std::string name = normalized_name(host_name(host_header));
  if (name.empty() || name.starts_with('[') || net::is_ip(name) || name == "localhost" || name.ends_with(".localhost")) {
    return false;
  }
  return std::ranges::none_of(own_urls, [&name](const net::Url& url) { return normalized_name(url.hostname()) == name; });
}

rpc::HttpResponse host_refusal(const std::string& host, std::string_view remedy) {
  base::log::warn("rejecting HTTP request to prevent DNS rebinding attacks", {{"host", host}});
  return plain_error(421, R"(
etcd received your request, but the Host header was unrecognized.

Over plain HTTP, this member answers only to the host names that it was given, so that a web page cannot reach it by
DNS rebinding (CVE-2018-5702). Serve clients over HTTPS, where the name is not checked, or )" +
                              std::string(remedy));
}

}  // namespace

bool may_be_rebound(const rpc::HttpRequest& request, ForeignGet get, const net::Urls& own_urls) {
  return !request.secure && may_be_from_browser(request, get) && is_foreign_name(request.headers.find("host"), own_urls);
}

rpc::HttpResponse origin_refusal(const rpc::HttpRequest& request) {
  const std::string_view origin = request.headers.find("origin");
  std::string text = "cross-origin requests are allowed only if --cors lists the origin";
  if (!origin.empty()) text += ". If this page is yours, as behind a proxy, add " + base::flags::quote(origin) + " to --cors.";
  return plain_error(403, std::move(text));
}

rpc::HttpResponse unlisted_host_refusal(const rpc::HttpRequest& request) {
  const std::string host = host_name(request.headers.find("host"));
  return host_refusal(host, "add " + base::flags::quote(host) + " to the names in --host-whitelist.");
}

rpc::HttpResponse foreign_host_refusal(const rpc::HttpRequest& request, const net::Urls& own_urls) {
  const std::string host = host_name(request.headers.find("host"));
  std::set<std::string> hosts = {"localhost", "127.0.0.1", "::1", host};
  for (const net::Url& url : own_urls) hosts.insert(url.hostname());
  return host_refusal(host, "list this name too:\n\n  etcd --host-whitelist " + base::shell_word(absl::StrJoin(hosts, ",")) +
                                "\n\nThe list applies to all HTTP requests, so add any other name or address that clients, "
                                "probes or scrapers use.");
}

std::optional<rpc::HttpResponse> refuse_websites(const rpc::HttpRequest& request, const net::Urls& listen_urls) {
  if (is_cross_origin(request.headers)) return plain_error(403, "this port serves no cross-origin requests");
  if (may_be_rebound(request, ForeignGet::kServed, {}) && net::is_local_only(listen_urls)) {
    return plain_error(421, "this port serves browsers only at localhost or an IP address");
  }
  return std::nullopt;
}

}  // namespace web
