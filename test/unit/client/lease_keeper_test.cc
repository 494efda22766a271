#include "client/lease_keeper.h"

#include <doctest/doctest.h>

#include <utility>

#include "client/client.h"
#include "rpc/server.h"
#include "sim/harness/sim_loop.h"
#include "unit/rpc/awaited.h"
#include "wire/etcd_errors.h"

namespace client {
namespace {

// Answers the first renewal only when the second has arrived, and no other.
struct LateAnswer {
  std::shared_ptr<rpc::ServerStream> first;
  base::Instant first_arrival{};
};

asio::awaitable<base::Status> answer_one_renewal_late(std::shared_ptr<rpc::ServerStream> stream, LateAnswer* late) {
  (void)co_await stream->read();
  if (late->first_arrival == base::Instant()) {
    late->first = stream;
    late->first_arrival = base::RealClock().now();
  } else if (late->first != nullptr) {
    etcdserverpb::LeaseKeepAliveResponse response;
    response.set_id(7);
    response.set_ttl(60);
    (void)std::exchange(late->first, nullptr)->try_write(response.SerializeAsString(), nullptr);
  }
  for (;;) {
    const base::Result<std::optional<std::string>> message = co_await stream->read();
    if (!message.ok() || !message->has_value()) co_return message.status();
  }
}

asio::awaitable<bool> stop_lease_server(rpc::Server* server) {
  co_await server->stop(base::Duration(0));
  co_return true;
}

TEST_CASE("lease keeper: a renewal counts from when it was sent") {
  asio::io_context loop{1};
  const base::RealClock clock;
  LateAnswer late;
  rpc::Server server(loop, {}, clock, {});
  server.add_stream("/etcdserverpb.Lease/LeaseKeepAlive", [&late](std::shared_ptr<rpc::ServerStream> stream) {
    return answer_one_renewal_late(std::move(stream), &late);
  });
  REQUIRE(server.listen_tcp("127.0.0.1", 0, {}).ok());
  ClientConfig config;
  config.endpoints = {"127.0.0.1:" + std::to_string(server.local_port())};
  const auto client = Client::open(loop, clock, config);
  REQUIRE(client.ok());
  LeaseKeeper keeper(**client, loop, clock, 7);
  const base::Instant started = clock.now();
  keeper.start(std::nullopt, [](const etcdserverpb::LeaseKeepAliveResponse&) { return false; });
  rpc_test::run_until(loop, [&] { return keeper.stopped(); });
  CHECK(keeper.renewed_at() >= started);
  CHECK(keeper.renewed_at() <= late.first_arrival);
  (void)rpc_test::wait_for(loop, stop_lease_server(&server));
}

asio::awaitable<base::Status> answer_renewal(std::shared_ptr<rpc::ServerStream> stream) {
  (void)co_await stream->read();
  etcdserverpb::LeaseKeepAliveResponse response;
  response.set_id(7);
  response.set_ttl(60);
  co_return co_await stream->write(response.SerializeAsString());
}

TEST_CASE("lease keeper: repetitions do not queue up while there is no connection") {
  asio::io_context loop{1}, server_loop{1};
  const base::RealClock server_clock;
  rpc::Server server(server_loop, {}, server_clock, {});
  int streams = 0;
  server.add_stream("/etcdserverpb.Lease/LeaseKeepAlive", [&streams](std::shared_ptr<rpc::ServerStream> stream) {
    ++streams;
    return answer_renewal(std::move(stream));
  });
  REQUIRE(server.listen_tcp("127.0.0.1", 0, {}).ok());
  sim::SimClock clock(server_clock.now());
  ClientConfig config;
  config.endpoints = {"127.0.0.1:" + std::to_string(server.local_port())};
  const auto client = Client::open(loop, clock, config);
  REQUIRE(client.ok());
  LeaseKeeper keeper(**client, loop, clock, 7);
  keeper.start(std::nullopt, [](const etcdserverpb::LeaseKeepAliveResponse&) { return false; });
  clock.advance(std::chrono::seconds(1));
  loop.run_for(std::chrono::milliseconds(600));  // The keeper checks once, and the server does not run yet.
  rpc_test::run_until(loop, [&] {
    server_loop.poll();
    return keeper.stopped();
  });
  CHECK(streams == 1);
  (void)rpc_test::wait_for(server_loop, stop_lease_server(&server));
}

asio::awaitable<base::Status> refuse_renewal_token(std::shared_ptr<rpc::ServerStream> stream) {
  (void)co_await stream->read();
  co_return base::Status(base::Code::kUnauthenticated, std::string(wire::etcd_errors::kInvalidToken.text));
}

TEST_CASE("lease keeper: no renewal is sent while the token is being replaced") {
  asio::io_context loop{1};
  const base::RealClock clock;
  rpc::Server server(loop, {}, clock, {});
  etcdserverpb::AuthenticateResponse login;
  login.set_token("token");
  int refusals = 0;
  bool has_new_token = false;
  rpc::UnaryCall second_login;
  server.add_unary("/etcdserverpb.Auth/Authenticate", [&](rpc::UnaryCall call) {
    if (refusals == 0) return call.finish(login.SerializeAsString());
    second_login = std::move(call);
  });
  server.add_stream("/etcdserverpb.Lease/LeaseKeepAlive", [&](std::shared_ptr<rpc::ServerStream> stream) {
    if (has_new_token) return answer_renewal(std::move(stream));
    ++refusals;
    return refuse_renewal_token(std::move(stream));
  });
  REQUIRE(server.listen_tcp("127.0.0.1", 0, {}).ok());
  ClientConfig config;
  config.endpoints = {"127.0.0.1:" + std::to_string(server.local_port())};
  config.user = config.password = "root";
  config.dial_timeout = rpc_test::kPatience;
  const auto client = Client::open(loop, clock, config);
  REQUIRE(client.ok());
  const sim::SimClock stopped_clock;  // Only the refusal makes another renewal due.
  LeaseKeeper keeper(**client, loop, stopped_clock, 7);
  keeper.start(std::nullopt, [](const etcdserverpb::LeaseKeepAliveResponse&) { return false; });
  rpc_test::run_until(loop, [&] { return static_cast<bool>(second_login); });
  loop.run_for(std::chrono::milliseconds(600));  // The keeper checks once.
  CHECK(refusals == 1);
  has_new_token = true;
  second_login.finish(login.SerializeAsString());
  rpc_test::run_until(loop, [&] { return keeper.stopped(); });
  (void)rpc_test::wait_for(loop, stop_lease_server(&server));
}

}  // namespace
}  // namespace client
