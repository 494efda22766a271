#include "peer/connection_pool.h"

#include <doctest/doctest.h>

#include <optional>

#include "net/spawn.h"
#include "unit/peer/keep_alive_server.h"

namespace {

using peer_test::KeepAliveServer;
using namespace std::chrono_literals;

struct PoolFixture {
  using Outcome = std::optional<base::Result<peer::Answer>>;

  explicit PoolFixture(peer::PoolTimes times = {1h, 1h, 1h})
      : pool(std::make_shared<peer::ConnectionPool>(loop, peer::make_dialer(loop, {}), times)) {}

  asio::awaitable<void> fetch_into(std::string method, base::Duration timeout, Outcome* outcome) {
    peer::Question question;
    question.address = *peer::parse_peer_url(server.url());
    question.method = std::move(method);
    const base::Instant deadline = base::RealClock().now() + timeout;
    outcome->emplace(co_await pool->fetch(std::move(question), deadline, deadline));
  }
  // Sends `count` requests at once, and returns the last one's status.
  base::Status ask(const std::string& method, size_t count = 1, base::Duration timeout = 1min) {
    std::vector<Outcome> outcomes(count);
    for (Outcome& outcome : outcomes) net::spawn(loop.get_executor(), "test", fetch_into(method, timeout, &outcome));
    for (const Outcome& outcome : outcomes) REQUIRE(peer_test::run_until(loop, [&outcome] { return outcome.has_value(); }));
    if (outcomes.back()->ok()) CHECK((*outcomes.back())->body == "ok");
    return outcomes.back()->status();
  }

  asio::io_context loop;
  KeepAliveServer server{loop};
  std::shared_ptr<peer::ConnectionPool> pool;
};

}  // namespace

TEST_CASE("connection pool: connections are reused until the server closes them") {
  PoolFixture f;
  for (int i = 0; i < 3; ++i) CHECK(f.ask("POST", 4).ok());
  CHECK(f.server.accepted() == 4);
  f.server.close_all();
  CHECK(f.ask("GET").ok());
  CHECK(f.server.accepted() == 5);
  f.server.close_all();
  CHECK(f.ask("POST").ok());  // It is not repeated, so the pool must notice the close before it sends.
  CHECK(f.server.accepted() == 6);
}

TEST_CASE("connection pool: only a GET is repeated when a reused connection fails") {
  for (const std::string method : {"GET", "POST"}) {
    CAPTURE(method);
    PoolFixture f;
    f.server.react = [&f](const std::string&) {
      return f.server.targets.size() == 2 ? KeepAliveServer::Reaction::kClose : KeepAliveServer::Reaction::kRespond;
    };
    REQUIRE(f.ask(method).ok());
    CHECK(f.ask(method).text() == (method == "GET" ? "" : "EOF"));
    CHECK(f.server.targets.size() == (method == "GET" ? 3 : 2));
  }
}

TEST_CASE("connection pool: a timeout discards all connections to that server") {
  PoolFixture f;
  REQUIRE(f.ask("POST", 3).ok());
  f.server.react = [](const std::string&) { return KeepAliveServer::Reaction::kHold; };
  CHECK(f.ask("POST", 1, 10ms).text() == "context deadline exceeded");
  CHECK(peer_test::run_until(f.loop, [&f] { return f.server.closed_by_client == 2; }));
}

TEST_CASE("connection pool: an idle connection is probed") {
  PoolFixture f({1ms, 200ms, 1h});
  REQUIRE(f.ask("POST").ok());
  REQUIRE(peer_test::run_until(f.loop, [&f] { return f.server.targets.size() == 2; }));
  CHECK(f.server.targets.back() == "/raft/probing");
  CHECK(f.server.accepted() == 1);
}

TEST_CASE("connection pool: an unused connection is closed") {
  PoolFixture f({1ms, 1h, 10ms});
  REQUIRE(f.ask("POST").ok());
  CHECK(peer_test::run_until(f.loop, [&f] { return f.server.closed_by_client == 1; }));
}
