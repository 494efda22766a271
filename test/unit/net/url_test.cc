#include "net/url.h"

#include <doctest/doctest.h>

#include "base/text/quote.h"

using net::parse_url;
using net::parse_urls;
using net::Url;

TEST_CASE("url: printed as Go prints them") {
  struct Row {
    const char* in;
    const char* text;
    const char* host;
    const char* path;
  };
  for (const Row& row : {Row{"http://127.0.0.1:2380", "http://127.0.0.1:2380", "127.0.0.1:2380", ""},
                         Row{"HTTP://Host:1", "http://Host:1", "Host:1", ""},
                         Row{"http://[::1]:2380", "http://[::1]:2380", "[::1]:2380", ""},
                         Row{"http://[fe80::1%25eth0]:1", "http://[fe80::1%25eth0]:1", "[fe80::1%eth0]:1", ""},
                         Row{"http://a:1/", "http://a:1/", "a:1", "/"},
                         Row{"http://a:1/x%2fy z", "http://a:1/x/y%20z", "a:1", "/x/y z"},
                         Row{"http://a:1/x%2fy", "http://a:1/x%2fy", "a:1", "/x/y"},
                         Row{"http://a:1?q=1#f", "http://a:1?q=1#f", "a:1", ""},
                         Row{"http://a:1?", "http://a:1?", "a:1", ""},
                         Row{"http://us%65r:p%40ss@a:1", "http://user:p%40ss@a:1", "a:1", ""},
                         Row{"http://:2379", "http://:2379", ":2379", ""},
                         Row{"http://", "http:", "", ""},
                         Row{"unix://localhost:2379", "unix://localhost:2379", "localhost:2379", ""},
                         Row{"unix:///run/etcd", "unix:///run/etcd", "", "/run/etcd"},
                         Row{"unix:/run/etcd", "unix:/run/etcd", "", "/run/etcd"},
                         Row{"unix://a:b:1", "unix://a:b:1", "a:b:1", ""},
                         Row{"http:a", "http:a", "", ""},
                         Row{"http://b\xc3\xbc.de:1", "http://b%C3%BC.de:1", "b\xc3\xbc.de:1", ""},
                         Row{"http://a@b:c:d@N:7/(x) y#", "http://a%40b:c%3Ad@N:7/%28x%29%20y", "N:7", "/(x) y"},
                         Row{"http://@n:7?%#(x) y", "http://@n:7?%#(x)%20y", "n:7", ""},
                         Row{"///s", "///s", "", "///s"},
                         Row{"foo", "foo", "", "foo"},
                         Row{"*", "*", "", "*"}}) {
    CAPTURE(row.in);
    const base::Result<Url> url = parse_url(row.in);
    REQUIRE(url.ok());
    CHECK(url->text == row.text);
    CHECK(url->host == row.host);
    CHECK(url->path == row.path);
  }
}

TEST_CASE("url: an error shows the input and the cause") {
  const std::pair<std::string, std::vector<std::string>> rows[] = {
      {"missing protocol scheme", {":1"}},
      {"first path segment in URL cannot contain colon", {"127.0.0.1:2380", "a_b://c"}},
      {"net/url: invalid control character in URL", {"http://a\n:1", "http://a?\x7f"}},
      {"the user name or password needs percent-encoding", {"http://a\"@b:1", "http://a:5%@b:1"}},
      {R"(invalid port ":x" after host)", {"http://a:x"}},
      {R"(invalid port ":2:3" after host)", {"http://1:2:3"}},
      {R"(invalid port ":1:x" after host)", {"unix://a:1:x"}},
      {"missing ']' in host", {"http://[::1"}},
      {"a host with brackets must be [IPv6] or [IPv6]:port",
       {"http://[::1]x", "http://[1.2.3.4]:1", "http://a[::1]:1", "http://[::1%25]", "http://[::1%lo]"}},
      {R"(invalid URL escape "%zz")", {"http://%zz"}},
      {R"(invalid URL escape "%41")", {"http://%41"}},
      {R"(invalid character " " in host name)", {"http://a b:1"}},
      {R"(invalid URL escape "%2f")", {"http://[::1%25%2f]"}},
      {R"(invalid URL escape "%")", {"http://a/%"}},
      {R"(invalid URL escape "%zz")", {"http://a:1#%zz"}},
  };
  for (const auto& row : rows) {
    for (const std::string& in : row.second) {
      CHECK(parse_url(in).status().text() == "parse " + base::flags::quote(in) + ": " + row.first);
    }
  }
}

TEST_CASE("url: parts") {
  const Url v6 = *parse_url("https://[::1]:2380");
  CHECK(v6.hostname() == "::1");
  CHECK(v6.port() == "2380");
  CHECK(v6.is_tls());
  CHECK(v6.address() == "[::1]:2380");
  CHECK(parse_url("http://a")->port().empty());
  CHECK(parse_url("unix://a:1/b")->address() == "a:1/b");
  CHECK(parse_url("unixs:///x")->is_tls());
  CHECK(!parse_url("unix:///x")->is_tls());
}

TEST_CASE("url lists: trimmed, checked, sorted as text, doubles kept") {
  const base::Result<net::Urls> urls = net::parse_url_list(" http://b:1,http://a:1\t,http://b:1,unix:///s/x");
  REQUIRE(urls.ok());
  CHECK(net::joined(*urls) == "http://a:1,http://b:1,http://b:1,unix:///s/x");
  struct Row {
    const char* in;
    const char* error;
  };
  for (const Row& row : {Row{"", "URL scheme must be http, https, unix, or unixs: "},
                         Row{"foo", "URL scheme must be http, https, unix, or unixs: foo"},
                         Row{"ftp://a:1", "URL scheme must be http, https, unix, or unixs: ftp://a:1"},
                         Row{"http://a:1,", "URL scheme must be http, https, unix, or unixs: "},
                         Row{"http://a", "URL address does not have the form \"host:port\": http://a"},
                         Row{"http:a:1", "URL address does not have the form \"host:port\": http:a:1"},
                         Row{" http://a:1/ ", "URL must not contain a path: http://a:1/"}}) {
    CAPTURE(row.in);
    const base::Result<net::Urls> bad = net::parse_url_list(row.in);
    REQUIRE(!bad.ok());
    CHECK(bad.status().text() == row.error);
  }
  CHECK(parse_urls({}).status().text() == "no valid URLs given");
}

TEST_CASE("url maps: names with their URLs") {
  const base::Result<net::UrlsMap> map = net::parse_urls_map("b=http://b:2,a=http://a:1,,b=http://b:1");
  REQUIRE(map.ok());
  CHECK(net::urls_map_text(*map) == "a=http://a:1,b=http://b:1,b=http://b:2");
  CHECK(net::parse_urls_map("a").status().text() == "URL scheme must be http, https, unix, or unixs: ");
  CHECK(net::parse_urls_map("")->empty());
}

TEST_CASE("host and port: as net.SplitHostPort") {
  struct Row {
    const char* in;
    const char* host;
    const char* port;
    const char* error;
  };
  for (const Row& row : {Row{"a:1", "a", "1", ""}, Row{":", "", "", ""}, Row{"[::1]:80", "::1", "80", ""},
                         Row{"[]:1", "", "1", ""},
                         Row{"a", "", "", "address a: missing port in address"},
                         Row{"", "", "", "missing port in address"},
                         Row{"::1:1", "", "", "address ::1:1: too many colons in address"},
                         Row{"[::1]", "", "", "address [::1]: missing port in address"},
                         Row{"[::1", "", "", "address [::1: misplaced bracket in address"},
                         Row{"[::1]:1:2", "", "", "address [::1]:1:2: misplaced bracket in address"},
                         Row{"[::1]a:1", "", "", "address [::1]a:1: misplaced bracket in address"},
                         Row{"a[:1", "", "", "address a[:1: misplaced bracket in address"},
                         Row{"a]:1", "", "", "address a]:1: misplaced bracket in address"}}) {
    CAPTURE(row.in);
    const base::Result<net::HostPort> parts = net::split_host_port(row.in);
    CHECK(std::string(parts.status().text()) == row.error);
    if (!parts.ok()) continue;
    CHECK(parts->host == row.host);
    CHECK(parts->port == row.port);
  }
  for (const char* ip : {"127.0.0.1", "::1", "0.0.0.0", "fe80::1", "::ffff:1.2.3.4"}) CHECK(net::is_ip(ip));
  for (const char* no : {"", "localhost", "127.0.0.01", "127.1", "fe80::1%eth0", "::g", "1.2.3.4.5"}) CHECK(!net::is_ip(no));
}

TEST_CASE("url: port numbers") {
  CHECK(*parse_url("http://a:65535")->port_number() == 65535);
  CHECK(*parse_url("http://a:")->port_number() == 0);
  CHECK(*parse_url("http://a")->port_number() == 0);
  CHECK(parse_url("http://a:99999999999999")->port_number().status().text() ==
        "listen tcp: address 99999999999999: invalid port");
}

TEST_CASE("url: the scheme of an endpoint") {
  struct Row {
    const char* endpoint;
    const char* scheme;
    const char* rest;
  };
  for (const Row& row : {Row{"a:1", "", "a:1"}, Row{"", "", ""}, Row{"http:1", "", "http:1"}, Row{"tcp://a:1", "", "tcp://a:1"},
                         Row{"HTTPS://A:1", "https", "A:1"}, Row{"http://unix:1", "http", "unix:1"},
                         Row{"unix:a:1", "unix", "a:1"}, Row{"unixs:///a", "unixs", "/a"}}) {
    CAPTURE(row.endpoint);
    CHECK(net::split_scheme(row.endpoint).scheme == row.scheme);
    CHECK(net::split_scheme(row.endpoint).rest == row.rest);
  }
  CHECK(net::with_default_scheme("a:1") == "http://a:1");
  CHECK(net::with_default_scheme("socks5://a:1") == "socks5://a:1");
}

TEST_CASE("url: ports and the login at a proxy") {
  CHECK(net::parse_port("65535") == 65535);
  for (const char* wrong : {"", "65536", "-1", "+1", "1 ", "http"}) CHECK(!net::parse_port(wrong).has_value());
  CHECK(net::proxy_authorization("").empty());
  CHECK(net::proxy_authorization("a") == "Basic YTo=");      // "a:"
  CHECK(net::proxy_authorization("a:%40") == "Basic YTpA");  // "a:@"
}

TEST_CASE("url: an address is in a network as in Go's IPNet.Contains") {
  struct Row {
    const char* host;
    const char* network;
    bool is_inside;
  };
  for (const Row& row : {Row{"192.0.2.127", "192.0.2.9/25", true},
                         {"192.0.2.128", "192.0.2.9/25", false},
                         {"192.0.2.1", "0.0.0.0/0", true},
                         {"192.0.2.1", "192.0.2.1/32", true},
                         {"2001:db8:7fff::1", "2001:db8::/33", true},
                         {"2001:db8:8000::1", "2001:db8::/33", false},
                         {"2001:db8::1", "0.0.0.0/0", false},
                         {"192.0.2.1", "::/0", false},
                         {"::ffff:192.0.2.1", "192.0.2.0/24", true},
                         {"192.0.2.1", "::ffff:192.0.2.1/128", true},
                         {"192.0.2.1", "::ffff:192.0.3.0/120", false},
                         {"192.0.2.1", "::ffff:0.0.0.0/96", true},
                         {"192.0.2.1", "::ffff:192.0.2.1/95", false},
                         {"::2", "::ffff:192.0.2.1/64", true},
                         {"a.org", "0.0.0.0/0", false}}) {
    CAPTURE(std::string(row.host));
    CAPTURE(std::string(row.network));
    CHECK(net::is_in_network(row.host, row.network) == row.is_inside);
  }
  for (const std::string length : {"", "/", "/33", "/256", "/-1", "/+8", "/8x", "/8/8"}) {
    CHECK_MESSAGE(!net::is_in_network("192.0.2.1", "192.0.2.1" + length), length);
  }
  CHECK(!net::is_in_network("::1", "::1/129"));
  CHECK(!net::is_in_network("::1", "/0"));
}
