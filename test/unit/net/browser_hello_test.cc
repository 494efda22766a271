#include "net/tls/browser_hello.h"

#include <doctest/doctest.h>

#include <initializer_list>
#include <string>
#include <utility>

namespace {

std::string two_bytes(size_t number) { return {static_cast<char>(number >> 8), static_cast<char>(number)}; }

// Its random bytes, session ID and cipher suite all look like GREASE, and must not count.
std::string hello_with(std::initializer_list<std::pair<size_t, std::string>> extensions) {
  std::string list;
  for (const auto& [type, data] : extensions) list += two_bytes(type) + two_bytes(data.size()) + data;
  const std::string body = two_bytes(0x0303) + std::string(32, '\x0a') + '\x20' + std::string(32, '\x0a') + two_bytes(2) +
                           two_bytes(0x0a0a) + two_bytes(0x0100) + two_bytes(list.size()) + list;
  return '\x16' + two_bytes(0x0301) + two_bytes(body.size() + 4) + two_bytes(0x0100) + two_bytes(body.size()) + body;
}

}  // namespace

TEST_CASE("browser hello: only the type of an extension shows a browser") {
  CHECK(net::is_browser_hello(hello_with({{0x7a7a, ""}, {16, "h2"}})));
  CHECK(net::is_browser_hello(hello_with({{51, std::string(1500, 'k')}, {0xfe0d, "padding"}})));
  CHECK(!net::is_browser_hello(hello_with({{16, "h2"}, {51, two_bytes(0xfe0d) + two_bytes(0x0a0a)}})));
  CHECK(!net::is_browser_hello(hello_with({{0x1a2a, ""}})));
  CHECK(!net::is_browser_hello(hello_with({}) + two_bytes(0xfe0d)));
  CHECK(!net::is_browser_hello('G' + hello_with({{0x7a7a, ""}}).substr(1)));
}

TEST_CASE("browser hello: it may be cut anywhere") {
  const std::string hello = hello_with({{16, "h2"}, {0xfe0d, ""}});
  for (size_t size = 0; size <= hello.size(); ++size) {
    CAPTURE(size);
    CHECK(net::is_browser_hello(hello.substr(0, size)) == (size >= hello.size() - 2));
  }
}
