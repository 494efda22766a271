#include "client/watch_client.h"

#include <doctest/doctest.h>
#include <google/protobuf/text_format.h>

#include <algorithm>
#include <set>

#include "client/client.h"
#include "net/spawn.h"
#include "rpc/server.h"
#include "unit/client/scripted_member.h"

namespace client {
namespace {

etcdserverpb::WatchResponse response(const std::string& text) {
  etcdserverpb::WatchResponse out;
  REQUIRE(google::protobuf::TextFormat::ParseFromString(text, &out));
  return out;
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

// --- broken streams ---

using base::Code;
using base::Status;
using Notes = std::vector<std::string>;

// Watches on a scripted member. `notes` has what the handlers got: "KEY created", "KEY REVISION", "KEY ERROR" and "KEY end".
class WatchScene {
 public:
  explicit WatchScene(WatchClient::OnNoLeader on_no_leader = WatchClient::OnNoLeader::kEnd)
      : watches_(member.log_in(), member.loop, on_no_leader) {}
  ~WatchScene() { member.stop(); }

  void watch(const std::string& key, int64_t from = 0, WatchClient::OnCreate on_create = WatchClient::OnCreate::kSilent) {
    etcdserverpb::WatchCreateRequest request;
    request.set_key(key);
    request.set_start_revision(from);
    watches_.watch(request, [this, key](std::optional<WatchUpdate> update) { return note(key, std::move(update)); }, on_create);
  }
  void deliver_fragments_by_revision() { watches_.deliver_fragments_by_revision(); }
  // Waits for request number `index` on stream number `stream`, both counted from 0.
  etcdserverpb::WatchRequest request(size_t stream, size_t index) {
    const auto& streams = member.watch_streams;
    member.run_until([&] { return streams.size() > stream && streams[stream].requests.size() > index; });
    return streams[stream].requests[index];
  }
  // The same as "KEY from REVISION".
  std::string creation(size_t stream, size_t index) {
    const etcdserverpb::WatchCreateRequest create = request(stream, index).create_request();
    return create.key() + " from " + std::to_string(create.start_revision());
  }
  void send(const std::string& text) {
    REQUIRE(member.watch_streams.back().stream->try_write(response(text).SerializeAsString(), nullptr));
  }
  void end_stream(const Status& status = client_test::unavailable()) { member.watch_streams.back().stream->end(status); }
  const Notes& notes(size_t count) {
    member.run_until([&] { return notes_.size() >= count; });
    return notes_;
  }

  client_test::ScriptedMember member;

 private:
  asio::awaitable<void> note(std::string key, std::optional<WatchUpdate> update) {
    if (!update) {
      notes_.push_back(key + " end");
    } else if (!update->error.empty()) {
      notes_.push_back(key + " " + update->error);
    } else if (update->response.created()) {
      notes_.push_back(key + " created");
    } else {
      for (const auto& event : update->response.events()) {
        notes_.push_back(key + " " + std::to_string(event.kv().mod_revision()));
      }
    }
    co_return;
  }

  Notes notes_;
  WatchClient watches_;
};

TEST_CASE("watch: the revision to resume from") {
  struct Row {
    const char* rule;
    int64_t from;
    const char* after_creation;
    int64_t resumed_from;
  };
  const Row rows[] = {
      {"from now: after the creation", 0, nullptr, 31},
      {"from the past: nothing was seen yet", 12, nullptr, 12},
      {"after the last event, not the header", 12,
       "header { revision: 40 } events { kv { mod_revision: 14 } } events { kv { mod_revision: 17 } }", 18},
      {"after its own progress", 12, "header { revision: 40 }", 41},
      {"after the progress of all watches", 12, "header { revision: 40 } watch_id: -1", 41},
      {"another watch's progress does not count", 12, "header { revision: 40 } watch_id: 5", 12},
      {"a start in the future stays", 90, "header { revision: 40 }", 90},
      {"an incomplete response does not count", 12, "fragment: true events { kv { mod_revision: 14 } }", 12},
  };
  for (const Row& row : rows) {
    INFO(std::string(row.rule));
    WatchScene scene;
    scene.watch("a", row.from);
    CHECK(scene.creation(0, 0) == "a from " + std::to_string(row.from));
    scene.send("header { revision: 30 } created: true");
    if (row.after_creation != nullptr) scene.send(row.after_creation);
    for (size_t stream = 1; stream <= 2; ++stream) {  // A repeated creation does not move it.
      scene.end_stream();
      CHECK(scene.creation(stream, 0) == "a from " + std::to_string(row.resumed_from));
      scene.send("header { revision: 200 } created: true");
    }
  }
}

TEST_CASE("watch: which ends of the stream it survives") {
  struct Row {
    Status status;
    WatchClient::OnNoLeader on_no_leader;
    const char* error;  // null: it resumes
  };
  using enum WatchClient::OnNoLeader;
  const Status no_leader(Code::kUnavailable, "etcdserver: no leader");
  const Row rows[] = {
      {client_test::unavailable(), kEnd, nullptr},
      {Status(Code::kInternal, "broken"), kEnd, nullptr},
      {Status(Code::kCancelled, "stream terminated by RST_STREAM with error code: CANCEL"), kEnd, nullptr},
      {no_leader, kResume, nullptr},
      {no_leader, kEnd, "etcdserver: no leader"},
      {Status(Code::kCancelled, "gone"), kResume, "rpc error: code = Canceled desc = gone"},
      {Status(Code::kResourceExhausted, "full"), kResume, "rpc error: code = ResourceExhausted desc = full"},
      {Status(Code::kAborted, "without an error"), kResume, "EOF"},
  };
  for (const Row& row : rows) {
    INFO(std::string(row.status.text()));
    WatchScene scene(row.on_no_leader);
    scene.watch("a", 3);
    scene.watch("b", 4);
    (void)scene.request(0, 0);
    CHECK(scene.member.watch_streams[0].needs_leader);
    scene.send("created: true");
    (void)scene.request(0, 1);
    scene.end_stream(row.status);
    if (row.error == nullptr) {
      const std::string first = scene.creation(1, 0);
      scene.send("created: true");
      CHECK(std::set{first, scene.creation(1, 1)} == std::set<std::string>{"a from 3", "b from 4"});
      CHECK(scene.member.watch_streams[1].token == "t2");
      CHECK(scene.notes(0).empty());
      continue;
    }
    const std::string error = row.error;
    CHECK(std::ranges::is_permutation(scene.notes(4), Notes{"a " + error, "a end", "b " + error, "b end"}));
    scene.watch("c");
    CHECK(scene.creation(1, 0) == "c from 0");
  }
}

TEST_CASE("watch: after a break it has the new stream's id, and old fragments are dropped") {
  WatchScene scene;
  scene.watch("a", 3, WatchClient::OnCreate::kNotify);
  (void)scene.request(0, 0);
  scene.send("created: true watch_id: 1");
  scene.send("watch_id: 1 fragment: true events { kv { mod_revision: 3 } }");
  scene.member.login_failures = {client_test::bad_password()};
  scene.end_stream();
  (void)scene.request(1, 0);
  CHECK(scene.member.watch_streams[1].token == "t1");
  scene.send("created: true watch_id: 2");
  scene.send("watch_id: 1 events { kv { mod_revision: 99 } }");
  scene.send("watch_id: 2 fragment: true events { kv { mod_revision: 3 } }");
  scene.send("watch_id: 2 events { kv { mod_revision: 4 } }");
  CHECK(scene.notes(4) == Notes{"a created", "a created", "a 3", "a 4"});
}

TEST_CASE("watch: fragments that are delivered by revision never split one, even at a break") {
  WatchScene scene;
  scene.deliver_fragments_by_revision();
  scene.watch("a", 3);
  (void)scene.request(0, 0);
  scene.send("created: true watch_id: 1");
  scene.send("watch_id: 1 fragment: true events { kv { mod_revision: 3 } } events { kv { mod_revision: 4 } }");
  CHECK(scene.notes(1) == Notes{"a 3"});
  scene.send("watch_id: 1 fragment: true events { kv { mod_revision: 4 } } events { kv { mod_revision: 5 } }");
  CHECK(scene.notes(3) == Notes{"a 3", "a 4", "a 4"});
  scene.end_stream();
  CHECK(scene.creation(1, 0) == "a from 5");
  scene.send("created: true watch_id: 2");
  scene.send("watch_id: 2 events { kv { mod_revision: 5 } }");
  CHECK(scene.notes(4) == Notes{"a 3", "a 4", "a 4", "a 5"});
}

TEST_CASE("watch: a refused token is replaced once") {
  const std::string reason = "rpc error: code = Unauthenticated desc = etcdserver: invalid auth token";
  const std::string cancellation = "canceled: true cancel_reason: '" + reason + "'";
  const std::string refusal = "created: true watch_id: -1 " + cancellation;
  WatchScene scene;
  scene.watch("a", 3);
  (void)scene.request(0, 0);
  SUBCASE("a second refusal ends the watch") {
    scene.send(refusal);
    CHECK(scene.creation(1, 0) == "a from 3");
    CHECK(scene.member.watch_streams[1].token == "t2");
    scene.send(refusal);
    CHECK(scene.notes(2) == Notes{"a " + reason, "a end"});
  }
  SUBCASE("and again after each creation") {
    for (size_t stream = 1; stream <= 2; ++stream) {
      scene.send("created: true");
      scene.send(cancellation);
      CHECK(scene.creation(stream, 0) == "a from 3");
    }
  }
  SUBCASE("a login that the cluster could not answer does not count") {
    scene.member.login_failures = {client_test::unavailable(), Status(Code::kDeadlineExceeded, "late")};
    for (size_t stream = 1; stream <= 3; ++stream) {
      scene.send(refusal);
      (void)scene.request(stream, 0);
    }
    CHECK(scene.member.watch_streams[3].token == "t4");
  }
  SUBCASE("a login that was refused counts") {
    scene.member.login_failures = {client_test::bad_password()};
    scene.send(refusal);
    (void)scene.request(1, 0);
    scene.send(refusal);
    CHECK(scene.notes(2) == Notes{"a " + reason, "a end"});
  }
}

TEST_CASE("watch: one that the server ends is not resumed, and the others go on") {
  WatchScene scene;
  scene.watch("a", 3);
  scene.watch("b", 4);
  (void)scene.request(0, 0);
  scene.send("created: true watch_id: 1");
  (void)scene.request(0, 1);
  SUBCASE("refused") {
    scene.send("created: true canceled: true watch_id: -1 cancel_reason: 'no'");
    CHECK(scene.notes(2) == Notes{"b no", "b end"});
  }
  SUBCASE("cancelled with a reason") {
    scene.send("created: true watch_id: 2");
    scene.send("canceled: true watch_id: 2 cancel_reason: 'no'");
    CHECK(scene.notes(2) == Notes{"b no", "b end"});
  }
  SUBCASE("cancelled without a reason") {
    scene.send("created: true watch_id: 2");
    scene.send("canceled: true watch_id: 2");
    CHECK(scene.notes(1) == Notes{"b end"});
  }
  SUBCASE("compacted") {
    scene.send("created: true watch_id: 2");
    scene.send("canceled: true watch_id: 2 compact_revision: 8");
    CHECK(scene.notes(2) == Notes{"b etcdserver: mvcc: required revision has been compacted", "b end"});
    CHECK(scene.request(0, 2).cancel_request().watch_id() == 2);
  }
  scene.end_stream();
  CHECK(scene.creation(1, 0) == "a from 3");
  scene.send("created: true");
  scene.watch("c");
  CHECK(scene.creation(1, 1) == "c from 0");
}

}  // namespace
}  // namespace client
