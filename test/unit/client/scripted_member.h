// A server whose answers a test dictates, and which records what a client sends. Both run on one loop.
#pragma once

#include <doctest/doctest.h>

#include <deque>
#include <memory>
#include <string>
#include <vector>

#include "client/client.h"
#include "rpc.pb.h"
#include "rpc/server.h"
#include "unit/rpc/awaited.h"

namespace client_test {

inline constexpr std::string_view kMethod = "/etcdserverpb.KV/Txn";

inline base::Status unavailable() { return {base::Code::kUnavailable, "etcdserver: leader changed"}; }
inline base::Status bad_token() { return {base::Code::kUnauthenticated, "etcdserver: invalid auth token"}; }
inline base::Status bad_password() {
  return {base::Code::kInvalidArgument, "etcdserver: authentication failed, invalid user ID or password"};
}

class ScriptedMember {
 public:
  struct WatchStream {
    std::shared_ptr<rpc::ServerStream> stream;
    std::string token;
    bool needs_leader = false;
    std::vector<etcdserverpb::WatchRequest> requests;
  };

  ScriptedMember() {
    server_.add_unary(std::string(kMethod), [this](rpc::UnaryCall call) { serve_call(std::move(call)); });
    server_.add_unary("/etcdserverpb.Auth/Authenticate", [this](rpc::UnaryCall call) { serve_login(std::move(call)); });
    server_.add_stream("/etcdserverpb.Watch/Watch",
                       [this](std::shared_ptr<rpc::ServerStream> stream) { return serve_watch(std::move(stream)); });
    server_.add_stream("/etcdserverpb.Maintenance/Snapshot",
                       [this](std::shared_ptr<rpc::ServerStream> stream) { return serve_download(std::move(stream)); });
    REQUIRE(server_.listen_tcp("127.0.0.1", 0, {}).ok());
    config.endpoints = {"127.0.0.1:" + std::to_string(server_.local_port())};
    config.quiet = true;
  }
  ~ScriptedMember() { stop(); }

  // Connects with `config`.
  client::Client& connect() {
    base::Result<std::unique_ptr<client::Client>> opened = client::Client::open(loop, clock, config);
    REQUIRE(opened.ok());
    client_ = std::move(*opened);
    return *client_;
  }
  client::Client& log_in() {
    config.user = config.password = "ann";
    return connect();
  }
  void run_until(const std::function<bool()>& done) { rpc_test::run_until(loop, done); }
  void stop() {
    if (std::exchange(is_stopped_, true)) return;
    held.clear();
    for (WatchStream& watch : watch_streams) watch.stream.reset();
    (void)rpc_test::wait_for(loop, stop_server());
  }

  asio::io_context loop{1};
  const base::RealClock clock;
  client::ClientConfig config;

  // Each call or download, and each login, takes the next failure. It succeeds if none is left.
  std::deque<base::Status> failures, login_failures;
  bool holds_calls = false;  // Calls then wait in `held` for the test's answer.
  bool sends_before_failing = false;

  std::vector<std::string> tokens;  // of each call and download
  int logins = 0;                   // Login number N gives the token "tN".
  std::vector<rpc::UnaryCall> held;
  std::deque<WatchStream> watch_streams;

 private:
  static base::Status take_next(std::deque<base::Status>& statuses) {
    if (statuses.empty()) return {};
    base::Status next = statuses.front();
    statuses.pop_front();
    return next;
  }

  void serve_call(rpc::UnaryCall call) {
    tokens.emplace_back(call.context().metadata->find("token"));
    if (holds_calls) return held.push_back(std::move(call));
    const base::Status status = take_next(failures);
    if (!status.ok()) return call.finish(status);
    call.finish(std::string(call.request()));
  }

  void serve_login(rpc::UnaryCall call) {
    etcdserverpb::AuthenticateResponse response;
    response.set_token("t" + std::to_string(++logins));
    const base::Status status = take_next(login_failures);
    if (!status.ok()) return call.finish(status);
    call.finish(response.SerializeAsString());
  }

  asio::awaitable<base::Status> serve_download(std::shared_ptr<rpc::ServerStream> stream) {
    (void)co_await stream->read();
    tokens.emplace_back(stream->context().metadata->find("token"));
    const base::Status status = take_next(failures);
    if (status.ok() || sends_before_failing) (void)stream->try_write("part", nullptr);
    co_return status;
  }

  asio::awaitable<base::Status> serve_watch(std::shared_ptr<rpc::ServerStream> stream) {
    WatchStream& record = watch_streams.emplace_back();
    record.stream = stream;
    record.token = stream->context().metadata->find("token");
    record.needs_leader = stream->context().metadata->find("hasleader") == "true";
    for (;;) {
      const base::Result<std::optional<std::string>> message = co_await stream->read();
      // The test asks for an end without an error with kAborted.
      if (message.status().code() == base::Code::kAborted) co_return base::Status();
      if (!message.ok() || !message->has_value()) co_return message.status();
      CHECK(record.requests.emplace_back().ParseFromString(**message));
    }
  }

  asio::awaitable<bool> stop_server() {
    co_await server_.stop(base::Duration(0));
    co_return true;
  }

  rpc::Server server_{loop, {}, clock, {}};
  std::unique_ptr<client::Client> client_;
  bool is_stopped_ = false;
};

}  // namespace client_test
