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

// What a GET under a foreign name gets. It cannot be told from one that comes through a proxy, or from a scraper.
enum class ForeignGet {
  kServed,   // on the routes of Go etcd, whose clients use any name, and on status pages
  kRefused,  // on our own routes to data
};

// Whether `request` may come from a page that has pointed its own name at this machine: its Host is no IP address, not
// localhost and not in `own_urls`. Over TLS, the browser checks the name itself.
bool may_be_rebound(const rpc::HttpRequest& request, ForeignGet get, const net::Urls& own_urls);

rpc::HttpResponse origin_refusal(const rpc::HttpRequest& request);
// For a host that --host-whitelist lacks. Also logs the refusal.
rpc::HttpResponse unlisted_host_refusal(const rpc::HttpRequest& request);
// For a member without that flag. Proposes a list that also has the hosts of `own_urls`, and logs the refusal.
rpc::HttpResponse foreign_host_refusal(const rpc::HttpRequest& request, const net::Urls& own_urls);

// For a port that no page has a use for, whatever --cors and --host-whitelist say; nullopt: the request may be served.
std::optional<rpc::HttpResponse> refuse_websites(const rpc::HttpRequest& request, const net::Urls& listen_urls);

}  // namespace web
