#include "client/watch_client.h"

#include <doctest/doctest.h>
#include <google/protobuf/text_format.h>

#include "client/client.h"
#include "net/spawn.h"
#include "rpc/server.h"

namespace client {
namespace {

etcdserverpb::WatchResponse response(const std::string& text) {
  etcdserverpb::WatchResponse out;
  REQUIRE(google::protobuf::TextFormat::ParseFromString(text, &out));
  return out;
}

TEST_CASE("watch: the revision to resume from") {
  const auto created = response("header { revision: 9 } created: true");
  CHECK(resume_revision(created, 0, true) == 10);
  CHECK(resume_revision(created, 4, true) == 4);
  CHECK(resume_revision(created, 0, false) == 0);
  CHECK(resume_revision(response("header { revision: 9 }"), 4, false) == 10);
  CHECK(resume_revision(response("header { revision: 9 } events { kv { mod_revision: 6 } } events { kv { mod_revision: 7 } }"),
                        4, false) == 8);
  CHECK(resume_revision(response("header { revision: 9 }"), 20, false) == 20);
}

TEST_CASE("watch: progress notifications are recognized") {
  CHECK(is_progress(response("header { revision: 9 }")));
  CHECK(!is_progress(response("header { revision: 0 }")));
  CHECK(!is_progress(response("header { revision: 9 } created: true")));
  CHECK(!is_progress(response("header { revision: 9 } canceled: true")));
  CHECK(!is_progress(response("header { revision: 9 } compact_revision: 3")));
  CHECK(!is_progress(response("header { revision: 9 } events { }")));
}

TEST_CASE("watch: cancel reasons have the Go client's texts") {
  CHECK(cancel_text(response("canceled: true compact_revision: 5 cancel_reason: \"x\"")) ==
        "etcdserver: mvcc: required revision has been compacted");
  CHECK(cancel_text(response("canceled: true cancel_reason: \"etcdserver: permission denied\"")) ==
        "etcdserver: permission denied");
  CHECK(cancel_text(response("canceled: true cancel_reason: \"x\"")) == "rpc error: code = FailedPrecondition desc = x");
  CHECK(cancel_text(response("canceled: true")) == "etcdserver: mvcc: required revision is a future revision");
}

// A server that creates a watch only on the test's signal, and answers a progress request immediately, as etcd does.
class SlowServer {
 public:
  explicit SlowServer(asio::io_context& loop) : loop_(loop), server_(loop, {}, clock, {}) {
    server_.add_stream("/etcdserverpb.Watch/Watch",
                       [this](std::shared_ptr<rpc::ServerStream> stream) { return serve(stream); });
    REQUIRE(server_.listen_tcp("127.0.0.1", 0, {}).ok());
  }
  std::string endpoint() { return "127.0.0.1:" + std::to_string(server_.local_port()); }
  void create() { net::spawn(loop_.get_executor(), "create", write("header { revision: 7 } created: true")); }
  asio::awaitable<void> stop() {
    stream_.reset();
    co_await server_.stop(base::Duration(0));
    stopped = true;
  }

  base::RealClock clock;
  int requests = 0;
  bool stopped = false;

 private:
  asio::awaitable<void> write(std::string text) {
    std::string answer = response(text).SerializeAsString();
    (void)co_await stream_->write(std::move(answer));
  }
  asio::awaitable<base::Status> serve(std::shared_ptr<rpc::ServerStream> stream) {
    stream_ = stream;
    for (;;) {
      auto message = co_await stream->read();
      if (!message.ok() || !message->has_value()) co_return message.status();
      ++requests;
      etcdserverpb::WatchRequest request;
      REQUIRE(request.ParseFromString(**message));
      if (request.has_progress_request()) co_await write("header { revision: 7 } watch_id: -1");
    }
  }

  asio::io_context& loop_;
  std::shared_ptr<rpc::ServerStream> stream_;
  rpc::Server server_;
};

TEST_CASE("watch: progress is requested only after all watches are created") {
  asio::io_context loop{1};
  SlowServer server(loop);
  ClientConfig config;
  config.endpoints = {server.endpoint()};
  const auto client = Client::open(loop, server.clock, config);
  REQUIRE(client.ok());
  WatchClient watches(**client, loop);
  int64_t notified_revision = 0;
  watches.watch({}, [&](std::optional<WatchUpdate> update) -> asio::awaitable<void> {
    if (update && is_progress(update->response)) notified_revision = update->response.header().revision();
    co_return;
  });
  net::spawn(loop.get_executor(), "progress", watches.request_progress());
  const auto run_until = [&](const auto& done) {
    const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds(10);
    while (!done() && std::chrono::steady_clock::now() < deadline) loop.run_one_for(std::chrono::milliseconds(100));
    CHECK(done());
  };
  run_until([&] { return server.requests > 0; });
  for (int turn = 0; turn < 100; ++turn) loop.poll();
  CHECK(server.requests == 1);
  server.create();
  run_until([&] { return notified_revision == 7; });
  net::spawn(loop.get_executor(), "stop", server.stop());
  run_until([&] { return server.stopped; });
}

}  // namespace
}  // namespace client
