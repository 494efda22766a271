#include "rpc/client/http_tunnel.h"

#include <doctest/doctest.h>

namespace rpc {
namespace {

TEST_CASE("rpc: which hosts are reached through the proxy from the environment") {
  struct Row {
    const char* no_proxy;
    const char* host;
    uint16_t port;
    bool is_proxied;
  };
  for (const Row& row : {Row{"", "a.org", 1, true},
                         {"", "localhost", 1, false},
                         {"", "127.1.2.3", 1, false},
                         {"", "::1", 1, false},
                         {"", "::ffff:127.0.0.1", 1, false},
                         {"*", "a.org", 1, false},
                         {"a.org", "a.org", 1, false},
                         {"a.org", "A.Org", 1, false},
                         {"a.org", "x.a.org", 1, false},
                         {"a.org", "xa.org", 1, true},
                         {".a.org", "a.org", 1, true},
                         {"*.a.org", "x.a.org", 1, false},
                         {"b.org, a.org:2379 ,", "a.org", 2379, false},
                         {"a.org:2379", "a.org", 1, true},
                         {"192.0.2.1", "192.0.2.1", 1, false},
                         {"192.0.2.1:5", "192.0.2.1", 1, true},
                         {"192.0.2.0/25", "192.0.2.127", 1, false},
                         {"192.0.2.0/25", "192.0.2.128", 1, true},
                         {"2001:db8::/33", "2001:db8:7fff::1", 1, false},
                         {"2001:db8::/33", "2001:db8:8000::1", 1, true},
                         {"::ffff:192.0.2.1/128", "192.0.2.1", 1, false},
                         {"::ffff:192.0.2.1/128", "192.0.2.2", 1, true},
                         {"::ffff:192.0.2.1/64", "192.0.2.1", 1, true},
                         {"2001:db8::/32", "2001:db8::1%1", 1, false},
                         {"[2001:db8::1]:7", "2001:db8::1", 7, false},
                         {"192.0.2.0/99,/,:,[,1.2.3.4/", "192.0.2.1", 1, true}}) {
    CAPTURE(row.no_proxy);
    CAPTURE(row.host);
    CHECK((ProxyRules("proxy:3128", row.no_proxy).proxy_for(row.host, row.port) != nullptr) == row.is_proxied);
  }
}

TEST_CASE("rpc: the address and credentials of the proxy are parsed") {
  struct Row {
    const char* url;
    const char* host;
    uint16_t port;
    const char* authorization;
  };
  for (const Row& row : {Row{"http://p.org:8080", "p.org", 8080, ""},
                         {"p.org:8080", "p.org", 8080, ""},
                         {"10.0.0.1:8080", "10.0.0.1", 8080, ""},
                         {"http://p.org", "p.org", 443, ""},
                         {"http://[::1]:5/", "::1", 5, ""},
                         {"http://me:a%3Ab@p.org:5", "p.org", 5, "Basic bWU6YTpi"},
                         {"http://me@p.org:5", "p.org", 5, "Basic bWU6"}}) {
    CAPTURE(row.url);
    const ProxyRules rules(row.url, "");
    const HttpProxy* const proxy = rules.proxy_for("a.org", 1);
    REQUIRE(proxy != nullptr);
    CHECK(proxy->host == row.host);
    CHECK(proxy->port == row.port);
    CHECK(proxy->authorization == row.authorization);
  }
  for (const char* broken : {"", "http://", "http://p.org:x", "http://p.org:99999"}) {
    CAPTURE(broken);
    CHECK(ProxyRules(broken, "").proxy_for("a.org", 1) == nullptr);
  }
}

}  // namespace
}  // namespace rpc
