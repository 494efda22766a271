// Watches and lease renewals through a gRPC proxy, in front of a scripted member.
#include <doctest/doctest.h>
#include <unistd.h>

#include <deque>
#include <filesystem>

#include "proxy/grpc/proxy.h"
#include "rpc.pb.h"
#include "rpc/client/channel.h"
#include "rpc/server.h"
#include "unit/rpc/awaited.h"

namespace {

namespace pb = etcdserverpb;
using base::Code;
using base::Result;
using base::Status;
using rpc_test::run_until;
using rpc_test::wait_for;
using Stream = std::shared_ptr<rpc::ServerStream>;

constexpr char kWatch[] = "/etcdserverpb.Watch/Watch";
constexpr char kKeepAlive[] = "/etcdserverpb.Lease/LeaseKeepAlive";

pb::WatchResponse created(int64_t revision = 10) {
  pb::WatchResponse out;
  out.mutable_header()->set_revision(revision);
  out.set_created(true);
  return out;
}

// A short description of a response, or of how the stream ended.
std::string describe(const Result<std::optional<std::string>>& message) {
  if (!message.ok() || !message->has_value()) return message.status().to_string();
  pb::WatchResponse got;
  REQUIRE(got.ParseFromString(**message));
  std::string what = got.fragment() ? "fragment " : got.events().empty() ? "progress " : "events ";
  if (got.canceled() || got.created()) what = got.canceled() ? "canceled " : "created ";
  return what + std::to_string(got.watch_id()) + (got.cancel_reason().empty() ? "" : ": " + got.cancel_reason());
}

// One stream of a client of the proxy.
class Client {
 public:
  Client(asio::io_context& loop, rpc::Channel& channel, const char* method, const rpc::CallOptions& options)
      : loop_(loop), stream_(std::move(*wait_for(loop, channel.stream(method, options)))) {}

  void watch(const std::string& key, int64_t start_revision = 0, int64_t watch_id = 0) {
    pb::WatchRequest request;
    request.mutable_create_request()->set_key(key);
    request.mutable_create_request()->set_start_revision(start_revision);
    request.mutable_create_request()->set_watch_id(watch_id);
    CHECK(wait_for(loop_, stream_->write(request.SerializeAsString())).ok());
  }
  void request_progress() {
    pb::WatchRequest request;
    (void)request.mutable_progress_request();
    CHECK(wait_for(loop_, stream_->write(request.SerializeAsString())).ok());
  }
  // Requests a progress notification and returns its revision.
  int64_t progress() {
    request_progress();
    const Result<std::optional<std::string>> message = wait_for(loop_, stream_->read());
    pb::WatchResponse got;
    REQUIRE((message.ok() && message->has_value() && got.ParseFromString(**message)));
    return got.header().revision();
  }
  void renew(int64_t lease) {
    pb::LeaseKeepAliveRequest request;
    request.set_id(lease);
    CHECK(wait_for(loop_, stream_->write(request.SerializeAsString())).ok());
  }
  int64_t renewed_ttl() {
    pb::LeaseKeepAliveResponse got;
    REQUIRE(got.ParseFromString(next_message()));
    return got.ttl();
  }
  std::string next_message() {
    const Result<std::optional<std::string>> message = wait_for(loop_, stream_->read());
    REQUIRE((message.ok() && message->has_value()));
    return message->value_or("");
  }
  void half_close() { stream_->half_close(); }
  std::string next() { return describe(wait_for(loop_, stream_->read())); }

 private:
  asio::io_context& loop_;
  const std::unique_ptr<rpc::ClientStream> stream_;
};

class World {
 public:
  World() : member(loop, {}, clock, {}), proxy_server_(loop, {}, clock, {}) {
    proxy::grpc::Config config;
    config.members.endpoints.push_back("unix:" + member_path_);
    proxy_.emplace(loop, clock, std::move(config));
    proxy_->add_services(proxy_server_);
    REQUIRE(proxy_server_.listen_tcp("127.0.0.1", 0, {}).ok());
    rpc::ChannelOptions to_proxy;
    to_proxy.endpoints.push_back("127.0.0.1:" + std::to_string(proxy_server_.local_port()));
    channel_.emplace(loop, clock, std::move(to_proxy));
    member.add_unary("/etcdserverpb.KV/Range", [](rpc::UnaryCall call) {
      pb::RangeResponse found;
      found.mutable_header()->set_revision(10);
      call.finish(found.SerializeAsString());
    });
  }
  ~World() {  // NOLINT(bugprone-exception-escape): an exception here should end the test program.
    channel_->close();
    proxy_->stop();
    (void)wait_for(loop, stop(&proxy_server_));
    (void)wait_for(loop, stop(&member));
  }
  void start_member() { REQUIRE(member.listen_unix(member_path_, {}).ok()); }
  std::unique_ptr<Client> client(const char* method, const rpc::CallOptions& options = {}) {
    return std::make_unique<Client>(loop, *channel_, method, options);
  }

  asio::io_context loop{1};
  const base::RealClock clock;
  rpc::Server member;

 private:
  static asio::awaitable<bool> stop(rpc::Server* server) {
    co_await server->stop(std::chrono::nanoseconds(0));
    co_return true;
  }

  const std::string member_path_ =
      std::filesystem::temp_directory_path().string() + "/proxy-test-" + std::to_string(::getpid()) + ".sock";
  rpc::Server proxy_server_;
  std::optional<proxy::grpc::Proxy> proxy_;
  std::optional<rpc::Channel> channel_;
};

// A member's Watch service. `respond` gives all responses to each create request. An empty message ends the stream.
using Responder = std::function<std::vector<pb::WatchResponse>(const pb::WatchCreateRequest&)>;
asio::awaitable<Status> serve_watch(const Responder& respond, Stream stream) {
  for (;;) {
    const Result<std::optional<std::string>> message = co_await stream->read();
    if (!message.ok()) co_return message.status();
    if (!message->has_value()) co_return Status();
    pb::WatchRequest request;
    REQUIRE(request.ParseFromString(**message));
    if (request.has_progress_request()) {
      pb::WatchResponse progress = created(20);
      progress.set_created(false);
      progress.set_watch_id(-1);
      (void)stream->try_write(progress.SerializeAsString(), nullptr);
    }
    if (!request.has_create_request()) continue;
    for (const pb::WatchResponse& answer : respond(request.create_request())) {
      if (answer.ByteSizeLong() == 0) co_return Status(Code::kUnavailable, "the member stops");
      (void)stream->try_write(answer.SerializeAsString(), nullptr);
    }
  }
}
void add_watch_service(World& world, const Responder& respond) {
  world.member.add_stream(kWatch, [&respond](Stream stream) { return serve_watch(respond, std::move(stream)); });
}

TEST_CASE("proxy: a watch that is created and cancelled at once does not end the client's other watches") {
  const Responder respond = [](const pb::WatchCreateRequest& request) {
    std::vector<pb::WatchResponse> out(1, created());
    if (request.start_revision() != 1) return out;
    out.emplace_back().set_canceled(true);
    out.back().set_compact_revision(5);
    return out;
  };
  World world;
  add_watch_service(world, respond);
  world.start_member();
  const auto client = world.client(kWatch);
  client->watch("a");
  CHECK(client->next() == "created 0");
  client->watch("b", 1);
  CHECK(client->next() == "created 1");
  CHECK(client->next() == "canceled 1");
  client->watch("c");
  CHECK(client->next() == "created 2");
}

TEST_CASE("proxy: a watch that a member cancels does not delay progress, and its ID can be reused") {
  Stream lagging;
  World world;
  world.member.add_stream(kWatch, [&lagging](Stream stream) -> asio::awaitable<Status> {
    const Responder respond = [&](const pb::WatchCreateRequest& request) {
      if (request.start_revision() == 5) lagging = stream;
      return std::vector<pb::WatchResponse>(1, created());
    };
    co_return co_await serve_watch(respond, stream);
  });
  world.start_member();
  const auto client = world.client(kWatch);
  client->watch("a");
  CHECK(client->next() == "created 0");
  client->watch("b", 5);
  CHECK(client->next() == "created 1");
  pb::WatchResponse cancellation;
  cancellation.set_canceled(true);
  cancellation.set_compact_revision(7);
  (void)lagging->try_write(cancellation.SerializeAsString(), nullptr);
  lagging.reset();
  CHECK(client->next() == "canceled 1");
  CHECK(client->progress() == 20);
  client->watch("c", 0, 1);
  CHECK(client->next() == "created 1");
}

TEST_CASE("proxy: clients must recreate a watch that a member refuses after a reconnect") {
  int creates = 0;
  const Responder respond = [&creates](const pb::WatchCreateRequest&) {
    std::vector<pb::WatchResponse> out(1, created());
    if (++creates == 1) {
      out.emplace_back();  // the connection breaks
    } else {
      out[0].set_watch_id(-1);
      out[0].set_canceled(true);
      out[0].set_cancel_reason("etcdserver: invalid auth token");
    }
    return out;
  };
  World world;
  add_watch_service(world, respond);
  world.start_member();
  const auto client = world.client(kWatch);
  client->watch("a");
  CHECK(client->next() == "created 0");
  CHECK(client->next() == "Unavailable: the member refused to resume the watch: etcdserver: invalid auth token");
}

TEST_CASE("proxy: a new watch with an expired token ends a stream that has other watches") {
  const Responder respond = [](const pb::WatchCreateRequest& request) {
    std::vector<pb::WatchResponse> out(1, created());
    if (request.key() == "a") return out;
    out[0].set_watch_id(-1);
    out[0].set_canceled(true);
    out[0].set_cancel_reason("rpc error: code = Unauthenticated desc = etcdserver: invalid auth token");
    return out;
  };
  World world;
  add_watch_service(world, respond);
  world.start_member();
  const auto client = world.client(kWatch);
  client->watch("b");
  CHECK(client->next() == "canceled -1: rpc error: code = Unauthenticated desc = etcdserver: invalid auth token");
  client->watch("a");
  CHECK(client->next() == "created 0");
  client->watch("b");
  CHECK(client->next() == "Unavailable: etcdserver: invalid auth token");
}

TEST_CASE("proxy: clients get the reason why a member ends their watches, even after a half-close") {
  for (const bool opens : {false, true}) {
    CAPTURE(opens);
    World world;
    world.member.add_stream(kWatch, [opens](Stream stream) -> asio::awaitable<Status> {
      (void)co_await stream->read();
      if (opens) (void)stream->try_write(created().SerializeAsString(), nullptr);
      co_return Status(Code::kResourceExhausted, "etcdserver: too many requests");
    });
    world.start_member();
    const auto client = world.client(kWatch);
    client->watch("a");
    client->half_close();
    if (opens) CHECK(client->next() == "created 0");
    CHECK(client->next() == "ResourceExhausted: etcdserver: too many requests");
  }
}

TEST_CASE("proxy: a returning member gets no requests for clients that have disconnected") {
  World world;
  size_t streams = 0;
  const auto serve = [&streams](Stream stream) -> asio::awaitable<Status> {
    ++streams;
    (void)co_await stream->read();
    (void)stream->try_write(created().SerializeAsString(), nullptr);
    const Result<std::optional<std::string>> end = co_await stream->read();
    co_return end.status();
  };
  world.member.add_stream(kWatch, serve);
  world.member.add_stream(kKeepAlive, serve);
  for (const char* key : {"a", "b", "c"}) {
    world.client(kWatch)->watch(key);
    world.client(kKeepAlive)->renew(1);
  }
  const auto client = world.client(kWatch);
  client->watch("d");
  world.start_member();
  CHECK(client->next() == "created 0");
  CHECK(streams == 1);
}

TEST_CASE("proxy: unanswered renewals are dropped with their clients, and fail with the reason") {
  World world;
  constexpr int64_t kLast = 99;
  std::vector<std::vector<int64_t>> renewals;  // on each stream
  world.member.add_stream(kKeepAlive, [&](Stream stream) -> asio::awaitable<Status> {
    const size_t number = renewals.size();
    renewals.emplace_back();
    for (;;) {
      const Result<std::optional<std::string>> message = co_await stream->read();
      if (!message.ok() || !message->has_value()) co_return message.status();
      pb::LeaseKeepAliveRequest request;
      REQUIRE(request.ParseFromString(**message));
      renewals[number].push_back(request.id());
      if (request.id() != kLast) continue;
      if (number == 0) co_return Status(Code::kUnavailable, "the member stops");
      co_return Status(Code::kPermissionDenied, "etcdserver: permission denied");
    }
  });
  world.start_member();
  const auto remaining = world.client(kKeepAlive);
  remaining->renew(1);
  run_until(world.loop, [&] { return !renewals.empty() && renewals[0].size() == 1; });
  for (int64_t lease = 2; lease < 5; ++lease) {
    const auto other = world.client(kKeepAlive);
    other->renew(lease);
    run_until(world.loop, [&] { return renewals[0].size() == static_cast<size_t>(lease); });
  }
  remaining->renew(kLast);
  remaining->half_close();
  CHECK(remaining->next() == "PermissionDenied: etcdserver: permission denied");
  REQUIRE(renewals.size() == 2);
  CHECK(renewals[1] == std::vector<int64_t>{1, kLast});
}

// Records the requests on a stream, and leaves the responses to the test.
struct Recorded {
  Stream stream;
  std::vector<std::string> requests;
};
asio::awaitable<Status> record_requests(Recorded* recorded, Stream stream) {
  recorded->stream = stream;
  for (;;) {
    const Result<std::optional<std::string>> message = co_await stream->read();
    if (!message.ok() || !message->has_value()) {
      recorded->stream.reset();
      co_return message.status();
    }
    recorded->requests.push_back(**message);
  }
}

TEST_CASE("proxy: a renewal does not get the response to one that was sent before it") {
  Recorded member;
  World world;
  world.member.add_stream(kKeepAlive, [&member](Stream stream) { return record_requests(&member, std::move(stream)); });
  world.start_member();
  const auto respond = [&member](int64_t ttl) {
    pb::LeaseKeepAliveResponse response;
    response.set_id(1);
    response.set_ttl(ttl);
    (void)member.stream->try_write(response.SerializeAsString(), nullptr);
  };
  const auto client = world.client(kKeepAlive);
  client->renew(1);
  run_until(world.loop, [&] { return member.requests.size() == 1; });
  client->renew(1);
  client->renew(2);  // Once this has arrived, the proxy has seen the one before it.
  run_until(world.loop, [&] { return member.requests.size() == 2; });
  respond(10);
  CHECK(client->renewed_ttl() == 10);
  run_until(world.loop, [&] { return member.requests.size() == 3; });
  respond(20);
  CHECK(client->renewed_ttl() == 20);
}

pb::WatchResponse event_at(int64_t revision, bool is_fragment = false) {
  pb::WatchResponse out;
  out.mutable_header()->set_revision(revision);
  out.add_events()->mutable_kv()->set_mod_revision(revision);
  out.set_fragment(is_fragment);
  return out;
}

pb::WatchResponse progress_at(int64_t revision) {
  pb::WatchResponse out;
  out.mutable_header()->set_revision(revision);
  out.set_watch_id(-1);
  return out;
}

// A proxy whose member is at revision 10, and leaves each response on its watch streams to the test.
class ManualWatches {
 public:
  ManualWatches() {
    world.member.add_stream(kWatch,
                            [this](Stream stream) { return record_requests(&streams.emplace_back(), std::move(stream)); });
    world.start_member();
  }
  // Waits until the member's stream `number` has had `count` requests.
  void wait_for_requests(size_t number, size_t count) {
    run_until(world.loop, [&] { return streams.size() > number && streams[number].requests.size() >= count; });
  }
  void send(size_t number, const pb::WatchResponse& response) {
    wait_for_requests(number, 1);
    REQUIRE(streams[number].stream != nullptr);
    (void)streams[number].stream->try_write(response.SerializeAsString(), nullptr);
  }
  int64_t start_revision(size_t number) {
    wait_for_requests(number, 1);
    pb::WatchRequest request;
    REQUIRE(request.ParseFromString(streams[number].requests[0]));
    return request.create_request().start_revision();
  }
  // A new client, whose watch is expected to get the member's stream `number`, created at `revision`.
  std::unique_ptr<Client> found_feed(size_t number, int64_t revision, int64_t start = 0) {
    std::unique_ptr<Client> client = world.client(kWatch);
    client->watch("a", start);
    send(number, created(revision));
    CHECK(client->next() == "created 0");
    return client;
  }
  std::unique_ptr<Client> join_feed() {
    std::unique_ptr<Client> client = world.client(kWatch);
    client->watch("a");
    CHECK(client->next() == "created 0");
    return client;
  }

  std::deque<Recorded> streams;
  World world;
};

TEST_CASE("proxy: nothing comes between the fragments of a response") {
  ManualWatches member;
  const auto client = member.found_feed(0, 10);
  client->watch("b");
  member.send(1, created());
  CHECK(client->next() == "created 1");
  member.send(0, event_at(11, /*is_fragment=*/true));
  member.send(1, event_at(12));
  CHECK(client->next() == "events 1");
  member.send(0, event_at(11));
  CHECK(client->next() == "fragment 0");
  CHECK(client->next() == "events 0");
}

TEST_CASE("proxy: progress for all watches comes after the old events of a watch that was added meanwhile") {
  ManualWatches member;
  const auto client = member.found_feed(0, 10);
  client->request_progress();
  member.wait_for_requests(0, 2);
  client->watch("b", 5);
  member.wait_for_requests(1, 1);
  member.send(0, progress_at(20));
  member.send(1, created(20));
  CHECK(client->next() == "created 1");
  member.send(1, event_at(6));
  REQUIRE(client->next() == "events 1");
  member.wait_for_requests(1, 2);
  member.send(1, progress_at(20));
  CHECK(client->next() == "progress -1");
}

TEST_CASE("proxy: progress never falls below what a watch was told before") {
  ManualWatches member;
  const auto client = member.found_feed(0, 10);
  client->request_progress();
  member.wait_for_requests(0, 2);
  member.send(0, progress_at(30));
  CHECK(client->next() == "progress -1");
  client->watch("b");
  member.send(1, created(20));  // a member that lags
  CHECK(client->next() == "created 1");
  client->request_progress();
  member.wait_for_requests(1, 2);
  member.send(0, progress_at(30));
  member.send(1, progress_at(20));
  CHECK(client->next() == "progress 0");
  CHECK(client->next() == "progress 1");
}

TEST_CASE("proxy: a feed is shared only while it is current") {
  ManualWatches member;
  const auto old = member.found_feed(0, 10, /*start=*/5);
  const auto fresh = member.found_feed(1, 10);
  const auto joined = member.join_feed();
  member.send(1, event_at(11));
  CHECK(joined->next() == "events 0");
}

TEST_CASE("proxy: a feed that started in the past is shared once it has caught up") {
  ManualWatches member;
  const auto old = member.found_feed(0, 10, /*start=*/5);
  member.wait_for_requests(0, 2);
  member.send(0, progress_at(10));
  member.send(0, event_at(11));
  CHECK(old->next() == "events 0");
  const auto joined = member.join_feed();
  CHECK(member.streams.size() == 1);
}

TEST_CASE("proxy: a compaction cancels only the watches that need compacted revisions") {
  ManualWatches member;
  const auto early = member.found_feed(0, 5);
  const auto late = member.join_feed();
  pb::WatchResponse cancellation;
  cancellation.set_canceled(true);
  cancellation.set_compact_revision(8);
  member.send(0, cancellation);
  CHECK(early->next() == "canceled 0");
  CHECK(member.start_revision(1) == 11);
  member.send(1, created());
  member.send(1, event_at(11));
  CHECK(late->next() == "events 0");
}

TEST_CASE("proxy: a feed is not shared after the cluster was restored to an earlier revision") {
  ManualWatches member;
  const auto before = member.found_feed(0, 50);
  member.streams[0].stream->end(Status(Code::kUnavailable, "the member stops"));
  member.send(1, created(10));
  const auto after = member.found_feed(2, 10);
  member.send(2, event_at(11));
  CHECK(after->next() == "events 0");
}

}  // namespace
