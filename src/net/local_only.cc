#include "net/local_only.h"

#include <algorithm>

#include "net/dns.h"

namespace net {

bool is_local_only(const Urls& listen_urls) {
  return std::ranges::all_of(listen_urls, [](const Url& url) {
    const std::string host = url.hostname();
    return url.is_unix() || is_localhost(host) || is_in_network(host, "127.0.0.0/8") || is_in_network(host, "::1/128");
  });
}

}  // namespace net
