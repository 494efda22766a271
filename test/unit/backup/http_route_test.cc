#include "backup/s3/http_route.h"

#include <doctest/doctest.h>

#include "unit/backup/test_variables.h"

namespace backup {

TEST_CASE("http route: a URL gives the address and the request target") {
  struct Row {
    const char *url, *host;
    int port;
    const char *userinfo, *target;
  };
  for (const Row& row :
       {Row{"http://h.invalid", "h.invalid", 80, "", "/"}, Row{"https://h.invalid?a=/b", "h.invalid", 443, "", "/?a=/b"},
        Row{"https://me:p%40ss@[::1]:9/a%2Fb?c#d", "::1", 9, "me:p%40ss", "/a%2Fb?c"}}) {
    const HttpUrl url = parse_http_url(row.url).value();
    CHECK(url.address.host == row.host);
    CHECK(url.address.port == row.port);
    CHECK(url.userinfo == row.userinfo);
    CHECK(url.target == row.target);
  }
  for (const char* wrong : {"", "h.invalid:80", "ftp://h.invalid", "http://", "http://h.invalid:0", "http://h.invalid:65536"}) {
    CHECK_MESSAGE(!parse_http_url(wrong), wrong);
  }
}

TEST_CASE("s3: NO_PROXY lists the hosts that are reached directly") {
  struct Row {
    const char* no_proxy;
    const char* url;
    bool direct;
  };
  for (const Row& row :
       {Row{"", "https://s3.invalid", false}, Row{"", "http://s3.invalid", true}, Row{"*", "https://s3.invalid", true},
        Row{"a, S3.invalid", "https://b.s3.invalid", true}, Row{".s3.invalid", "https://s3.invalid", true},
        Row{"*.invalid", "https://s3.invalid", true}, Row{"3.invalid", "https://s3.invalid", false},
        Row{"s3.invalid:443", "https://s3.invalid", true}, Row{"s3.invalid:9000", "https://s3.invalid", false},
        Row{"127.0.0.0/9", "https://127.127.0.1", true}, Row{"127.0.0.0/9", "https://127.128.0.1", false},
        Row{"0.1", "https://127.0.0.1", false}, Row{"::1", "https://[::1]:9", true}, Row{"::/64", "https://[::1]", true}}) {
    CAPTURE(row.no_proxy);
    CAPTURE(row.url);
    const auto proxy =
        find_proxy(from({{"HTTPS_PROXY", "proxy.invalid:3128"}, {"NO_PROXY", row.no_proxy}}), parse_http_url(row.url)->address);
    CHECK(proxy->has_value() == !row.direct);
  }
  const auto socks = find_proxy(from({{"https_proxy", "socks5://me:hush@h"}}), parse_http_url("https://s3.invalid")->address);
  CHECK(socks.status().text() == "HTTPS_PROXY is not an http:// or https:// URL");
}

}  // namespace backup
