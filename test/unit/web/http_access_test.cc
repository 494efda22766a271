#include "web/http_access.h"

#include <doctest/doctest.h>

namespace web {
namespace {

// An empty value leaves the header out.
rpc::Metadata browser_headers(std::string_view origin, std::string_view site = "", std::string_view mode = "") {
  rpc::Metadata headers;
  headers.append("host", "etcd.example:2379");
  if (!origin.empty()) headers.append("origin", origin);
  if (!site.empty()) headers.append("sec-fetch-site", site);
  if (!mode.empty()) headers.append("sec-fetch-mode", mode);
  return headers;
}

TEST_CASE("http access: a target is decoded as by Go") {
  const Target target = parse_target("/a%2Fb+c?x=1+2&flag&x=3&bad=%zz&semi=a;b&%41=%00");
  CHECK(target.path == "/a/b+c");
  CHECK(target.raw_path == "/a%2Fb+c");
  CHECK(!target.bad_escape);
  CHECK(target.value("x") == "1 2");
  CHECK(target.has("flag"));
  CHECK(!target.has("bad"));
  CHECK(!target.has("semi"));
  CHECK(target.value("A") == std::string_view("\0", 1));
  for (const char* path : {"/%", "/%4", "/%4g"}) CHECK(parse_target(path).bad_escape);
}

TEST_CASE("http access: the number of query pairs is bounded") {
  std::string target = "/?";
  for (int i = 0; i < 20'000; ++i) target += "a=1&";
  CHECK(parse_target(target).query.size() == 10'000);
}

TEST_CASE("http access: paths and hosts") {
  CHECK(clean_path("/a//b/../c/") == "/a/c/");
  CHECK(clean_path("/../..") == "/");
  CHECK(escape_path("/a b?\r\n") == "/a%20b%3F%0D%0A");
  CHECK(host_name("[::1]:2379") == "::1");
  CHECK(host_name("example:2379") == "example");
  CHECK(host_name("::1") == "::1");
  CHECK(host_allowed({}, "any"));
  CHECK(host_allowed({"a"}, "a"));
  CHECK(!host_allowed({"a"}, "b"));
}

TEST_CASE("http access: a redirect shows its location as text") {
  CHECK(redirect("GET", "/\"><b>&'").body == "<a href=\"/&#34;&gt;&lt;b&gt;&amp;&#39;\">Temporary Redirect</a>.\n\n");
  CHECK(redirect("POST", "/a").body.empty());
}

TEST_CASE("http access: CORS headers name only an allowed origin") {
  CHECK(cors_headers({"*"}, "https://a").find("Access-Control-Allow-Origin") == "*");
  CHECK(cors_headers({"https://a"}, "https://a").find("Access-Control-Allow-Origin") == "https://a");
  CHECK(cors_headers({"https://a"}, "https://b").empty());
}

TEST_CASE("http access: which requests are cross-origin, and which may use the browser's certificate") {
  struct Row {
    std::string rule;
    rpc::Metadata headers;
    bool is_cross, may_use;
  };
  const Row rows[] = {
      {"no browser", browser_headers(""), false, true},
      {"the console", browser_headers("https://ETCD.example:2379", "same-origin"), false, true},
      {"a link", browser_headers("", "cross-site", "navigate"), false, true},
      {"an image", browser_headers("", "cross-site", "no-cors"), true, false},
      {"a form", browser_headers("https://other.example", "cross-site", "navigate"), true, false},
      {"another port", browser_headers("https://etcd.example:8443", "same-site"), true, false},
      {"a sandboxed frame", browser_headers("null"), true, false},
      {"the wildcard as an origin", browser_headers("*"), true, false},
      {"a listed origin", browser_headers("https://listed.example", "cross-site"), true, true},
      {"this host without TLS", browser_headers("http://etcd.example:2379", "cross-site"), false, false},
      {"its WebSocket", browser_headers("http://etcd.example:2379"), false, false},
      {"a local proxy", browser_headers("http://etcd.example:2379", "same-origin"), false, true},
  };
  const std::set<std::string> allowed = {"*", "https://listed.example"};
  for (const Row& row : rows) {
    CAPTURE(row.rule);
    CHECK(is_cross_origin(row.headers) == row.is_cross);
    CHECK(may_use_certificate(row.headers, allowed) == row.may_use);
  }
}

}  // namespace
}  // namespace web
