#include "client/client.h"

#include <doctest/doctest.h>

#include <asio/io_context.hpp>

namespace client {
namespace {

using base::Code;
using base::Status;

TEST_CASE("client: errors in the words users read") {
  const auto words = [](Status status, bool passed) { return std::string(client::in_words(status, passed).text()); };
  CHECK(words(Status(Code::kOutOfRange, "etcdserver: mvcc: required revision has been compacted"), false) ==
        "etcdserver: mvcc: required revision has been compacted");
  CHECK(words(Status(Code::kUnknown, "etcdserver: something new"), false) ==
        "rpc error: code = Unknown desc = etcdserver: something new");
  CHECK(words(Status(Code::kDeadlineExceeded, "latest balancer error: x"), true) == "context deadline exceeded");
  CHECK(words(Status(Code::kDeadlineExceeded, "latest balancer error: x"), false) ==
        "rpc error: code = DeadlineExceeded desc = latest balancer error: x");
  CHECK(words(Status(Code::kUnavailable, "etcdserver: leader changed"), true) == "etcdserver: leader changed");
  CHECK(client::in_words(Status(), true).ok());
  CHECK(!client::is_catalogued("etcdserver: request canceled"));
  CHECK(!client::is_catalogued("no leader"));
}

TEST_CASE("client: the first endpoint decides about TLS for all") {
  const client::TlsFiles none;
  CHECK(*client::open_tls(none, "127.0.0.1:1") == nullptr);
  CHECK(*client::open_tls(none, "http://127.0.0.1:1") == nullptr);
  CHECK(*client::open_tls(none, "https://127.0.0.1:1") != nullptr);
  CHECK(*client::open_tls(none, "unixs://x") != nullptr);
  client::TlsFiles secure;
  secure.insecure_transport = false;
  CHECK(*client::open_tls(secure, "127.0.0.1:1") != nullptr);
  CHECK(*client::open_tls(secure, "http://127.0.0.1:1") == nullptr);
  CHECK(client::with_scheme({"a:1", "http://b:1", "unix:///c"}, true) ==
        std::vector<std::string>{"https://a:1", "https://b:1", "unixs:///c"});
  CHECK(client::with_scheme({"a:1", "https://b:1", "unixs:c", "foo://d"}, false) ==
        std::vector<std::string>{"a:1", "http://b:1", "unix:c", "foo://d"});
}

TEST_CASE("client: files that are missing or alone, in Go's words") {
  client::TlsFiles files;
  files.trusted_ca = "/nonexistent";
  CHECK(client::open_tls(files, "a:1").status().text() == "open /nonexistent: no such file or directory");
  files = TlsFiles();
  files.certificate = "/x";
  CHECK(client::open_tls(files, "a:1").status().text() == "KeyFile and CertFile must both be present[key: , cert: /x]");
  files.key = "/y";
  CHECK(client::open_tls(files, "a:1").status().text() == "open /x: no such file or directory");
}

TEST_CASE("client: destroying it releases the calls in flight and runs none of their callbacks") {
  asio::io_context loop;
  const base::RealClock clock;
  ClientConfig config;
  config.endpoints = {"unix:///nonexistent/etcd.sock"};
  config.quiet = true;
  auto client = Client::open(loop, clock, config);
  REQUIRE(client.ok());
  const auto callbacks = std::make_shared<int>(0);
  (*client)->unary("/etcdserverpb.KV/Range", "", Retry::kRead, std::nullopt, [callbacks](const auto&) { ++*callbacks; });
  loop.poll();
  REQUIRE(callbacks.use_count() > 1);  // The call waits for a connection.
  client->reset();
  loop.restart();
  loop.poll();
  CHECK(*callbacks == 0);
  CHECK(callbacks.use_count() == 1);
}

}  // namespace
}  // namespace client
