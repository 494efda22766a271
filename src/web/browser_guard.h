// Keeps the pages of websites away from a port that needs no login. Any page can make its visitor's browser send requests to
// localhost or the local network, and by DNS rebinding can pose as the port's own origin. Pure.
//
// A browser sends Origin with every request but a GET or HEAD, and with every WebSocket handshake. A page cannot remove it, so
// other clients are not affected there, whatever name they use. A GET after DNS rebinding has only the foreign name in Host.
#pragma once

#include <optional>
#include <string_view>

#include "net/url.h"
#include "rpc/server.h"

namespace web {

// What a GET of a path can return.
enum class PageContent {
  kStatus,  // Peers and scrapers ask for it under any name, so a foreign one is refused only with a browser's Accept-Language.
  kData,
};

// Whether `request` may come from a page that has pointed its own name at this machine: its Host is no IP address, not
// localhost and not in `own_urls`. Over TLS, the browser checks the name itself.
bool may_be_rebound(const rpc::HttpRequest& request, PageContent content, const net::Urls& own_urls);

rpc::HttpResponse origin_refusal();
// Also logs the refusal.
rpc::HttpResponse host_refusal(const rpc::HttpRequest& request);

// For a port that no page has a use for, whatever --cors and --host-whitelist say; nullopt: the request may be served.
std::optional<rpc::HttpResponse> refuse_websites(const rpc::HttpRequest& request, const net::Urls& listen_urls);

}  // namespace web
