#include "web/browser_guard.h"

#include <absl/strings/ascii.h>

#include <algorithm>
#include <string>

#include "base/log.h"
#include "net/local_only.h"
#include "web/http_access.h"

namespace web {
namespace {

bool has_header(const rpc::HttpRequest& request, std::string_view name) { return request.headers.find(name).data() != nullptr; }

bool may_be_from_browser(const rpc::HttpRequest& request, PageContent content) {
  if (has_header(request, "origin")) return true;
  if (request.upgrade || (request.method != "GET" && request.method != "HEAD")) return false;
  return content == PageContent::kData || has_header(request, "accept-language");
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

}  // namespace

bool may_be_rebound(const rpc::HttpRequest& request, PageContent content, const net::Urls& own_urls) {
  return !request.secure && may_be_from_browser(request, content) && is_foreign_name(request.headers.find("host"), own_urls);
}

rpc::HttpResponse origin_refusal() {
  return plain_error(403, "cross-origin requests are allowed only if --cors lists the origin");
}

rpc::HttpResponse host_refusal(const rpc::HttpRequest& request) {
  const std::string host = host_name(request.headers.find("host"));
  base::log::warn("rejecting HTTP request to prevent DNS rebinding attacks", {{"host", host}});
  return plain_error(421, refused_host_text(host));
}

std::optional<rpc::HttpResponse> refuse_websites(const rpc::HttpRequest& request, const net::Urls& listen_urls) {
  if (is_cross_origin(request.headers)) return plain_error(403, "this port serves no cross-origin requests");
  if (may_be_rebound(request, PageContent::kStatus, {}) && net::is_local_only(listen_urls)) {
    return plain_error(421, "this port serves browsers only at localhost or an IP address");
  }
  return std::nullopt;
}

}  // namespace web
