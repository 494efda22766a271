#include "backup/s3/blocking_http.h"

#include <doctest/doctest.h>

#include <thread>

#include "unit/peer/keep_alive_server.h"

namespace backup {
namespace {

using Reaction = peer_test::KeepAliveServer::Reaction;

// The server runs on its own thread. Read its fields only after stop_server().
struct BlockingHttpFixture {
  explicit BlockingHttpFixture(std::function<Reaction(const std::string&)> react, bool is_proxy = false)
      : http([this, is_proxy](const char* name) { return is_proxy && std::string(name) == "http_proxy" ? url : ""; }, "") {
    server.react = std::move(react);
    thread = std::thread([this] { loop.run(); });
  }
  ~BlockingHttpFixture() { stop_server(); }

  void stop_server() {
    loop.stop();
    if (thread.joinable()) thread.join();
  }
  base::Status get(const std::string& target, const HttpOptions& options = {}) {
    peer::Question question;
    question.address = *peer::parse_peer_url(url);
    question.target = target;
    return http.call(std::move(question), options).status();
  }

  asio::io_context loop;
  peer_test::KeepAliveServer server{loop};
  const std::string url = server.url();
  BlockingHttp http;
  std::thread thread;
};

TEST_CASE("blocking http: keeps its connection unless told not to, and names the whole URL to a proxy") {
  BlockingHttpFixture f([](const std::string&) { return Reaction::kRespond; }, /*is_proxy=*/true);
  CHECK(f.get("/a").ok());
  CHECK(f.get("/b").ok());
  CHECK(f.get("/c", {std::chrono::seconds(30), /*use_proxy=*/false, /*keep_alive=*/false}).ok());
  f.stop_server();
  CHECK(f.server.accepted() == 2);
  CHECK(f.server.targets == std::vector<std::string>{f.url + "/a", f.url + "/b", "/c"});
}

TEST_CASE("blocking http: a closed connection and a stall are different errors") {
  BlockingHttpFixture f([](const std::string& target) { return target == "/close" ? Reaction::kClose : Reaction::kHold; });
  CHECK(f.get("/close").text().ends_with(": connection closed without a response"));
  CHECK(f.get("/hold", {std::chrono::milliseconds(200)}).code() == base::Code::kDeadlineExceeded);
}

TEST_CASE("blocking http: abort ends the request in flight, pauses and later requests") {
  BlockingHttpFixture f([&f](const std::string&) {
    f.http.abort();
    return Reaction::kHold;
  });
  CHECK(f.get("/a").code() == base::Code::kCancelled);
  f.http.pause(std::chrono::hours(1));
  CHECK(f.get("/b").code() == base::Code::kCancelled);
  f.stop_server();
  CHECK(f.server.targets.size() == 1);
}

}  // namespace
}  // namespace backup
