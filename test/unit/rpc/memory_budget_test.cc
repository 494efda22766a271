// The memory budget: its accounts, and the flow control of a server that uses it.
#include "rpc/memory_budget.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <deque>

#include "base/rng.h"
#include "rpc/shared_response.h"
#include "unit/rpc/test_client.h"

namespace {

constexpr size_t kMiB = size_t{1} << 20;

asio::awaitable<base::Status> acknowledge_messages(std::shared_ptr<rpc::ServerStream> stream) {
  for (;;) {
    const base::Result<std::optional<std::string>> message = co_await stream->read();
    if (!message.ok() || !*message) co_return base::Status();
    (void)stream->try_write("ok", nullptr);
  }
}

asio::awaitable<base::Status> return_when_ended(std::shared_ptr<rpc::ServerStream> stream) {
  const base::Result<std::optional<std::string>> message = co_await stream->read();
  co_return message.status();
}

// A server with the smallest budget. "/t.T/Hold" keeps its calls; "/t.T/Big" answers with a megabyte.
struct BudgetRig {
  explicit BudgetRig(bool split) : world(split) {
    server->set_memory_budget(budget);
    server->add_unary("/t.T/Hold", [this](rpc::UnaryCall call) { held.push_back(std::move(call)); });
    server->add_unary("/t.T/Big", [](rpc::UnaryCall call) { call.finish(std::string(kMiB, 'a')); });
    server->add_stream("/t.T/Acknowledge", acknowledge_messages);
  }
  size_t answer_held() {
    for (rpc::UnaryCall& call : held) call.finish(std::string("done"));
    return std::exchange(held, {}).size();
  }

  rpc_test::World world;
  const std::shared_ptr<rpc::MemoryBudget> budget = std::make_shared<rpc::MemoryBudget>(64 * kMiB);
  decltype(world.make_server()) server = world.make_server();
  std::vector<rpc::UnaryCall> held;
};

}  // namespace

TEST_CASE("memory budget: in whatever order the uses fill their room, together they stay within the budget") {
  using rpc::Use;
  constexpr size_t kLimit = 64 * kMiB, kStep = 64 << 10;
  for (uint64_t seed = 1; seed <= 100; ++seed) {
    CAPTURE(seed);
    base::Rng rng(seed);
    const auto budget = std::make_shared<rpc::MemoryBudget>(kLimit);
    std::deque<rpc::Reservation> held;
    const auto has_room = [&](Use use) {
      if (use == Use::kRequest) return budget->request_room().free() > 0;
      if (use == Use::kUnsent) return !budget->is_short_of_response_room();
      if (use == Use::kCache) return budget->may_keep_cache(0);
      return (use == Use::kWatch ? budget->watch_room() : budget->shared_room()).free() > 0;
    };
    for (int round = 0; round < 20; ++round) {
      const auto use = static_cast<Use>(rng.below(static_cast<uint64_t>(Use::kShared) + 1));
      rpc::Reservation& more = held.emplace_back(budget, use);
      for (uint64_t steps = rng.below(kLimit / kStep); steps > 0 && has_room(use); --steps) more.resize(more.bytes() + kStep);
      const size_t used = budget->request_bytes() + budget->response_bytes() + budget->bytes(Use::kWatch);
      REQUIRE(used + budget->request_reserve_bytes() <= kLimit);
      if (rng.one_in(4)) held.pop_front();
    }
    held.clear();
    CHECK(budget->request_bytes() + budget->response_bytes() == 0);
  }
}

TEST_CASE("memory budget: more requests than fit are delayed, not refused") {
  for (const bool split : {false, true}) {
    BudgetRig rig(split);
    auto client = rpc_test::Client::connect(rig.world, *rig.server);
    constexpr size_t kCalls = 50;
    for (size_t i = 0; i < kCalls; ++i) client->call("/t.T/Hold", rpc_test::framed(std::string(kMiB, 'q')));
    for (size_t answered = 0; answered < kCalls; answered += rig.answer_held()) {
      REQUIRE(client->pump([&] { return !rig.held.empty(); }, std::chrono::seconds(60)));
      for (int i = 0; i < 100; ++i) client->turn();
      CHECK(rig.budget->request_bytes() <= rig.budget->limit_bytes() / 2);
    }
    REQUIRE(client->pump([&] { return rig.budget->request_bytes() == 0; }));
    CHECK(rig.budget->refusals() == 0);
  }
}

TEST_CASE("memory budget: more first windows than fit are delayed, and streams go on meanwhile") {
  for (const bool split : {false, true}) {
    BudgetRig rig(split);
    auto client = rpc_test::Client::connect(rig.world, *rig.server);
    const auto round_trip = [&](http2::StreamId id) {
      const size_t before = client->reply(id).messages.size();
      client->send(id, rpc_test::framed(std::string(20'000, 's')));
      REQUIRE(client->pump([&] { return client->reply(id).messages.size() > before; }, std::chrono::seconds(60)));
    };
    const http2::StreamId earlier = client->call("/t.T/Acknowledge", "", {}, true);
    round_trip(earlier);

    constexpr size_t kCalls = 700, kBytes = 70'000;
    static_assert(kCalls * 64 * 1024 > 64 * kMiB / 2);
    for (size_t i = 0; i < kCalls; ++i) client->call("/t.T/Hold", rpc_test::framed(std::string(kBytes, 'q')));
    REQUIRE(client->pump([&] { return !rig.held.empty(); }, std::chrono::seconds(60)));
    for (int i = 0; i < 1000; ++i) client->turn();
    const http2::StreamId later = client->call("/t.T/Acknowledge", "", {}, true);
    for (const http2::StreamId id : {earlier, later, earlier, later, earlier, later}) round_trip(id);
    REQUIRE(rig.budget->refusals() == 0);
    size_t answered = 0;
    REQUIRE(client->pump([&] { return (answered += rig.answer_held()) == kCalls; }, std::chrono::seconds(60)));
    CHECK(rig.budget->refusals() == 0);
  }
}

TEST_CASE("memory budget: a stream's message arrives although credit for the previous one is still owed") {
  BudgetRig rig(false);
  auto client = rpc_test::Client::connect(rig.world, *rig.server);
  const http2::StreamId id = client->call("/t.T/Acknowledge", "", {}, true);
  for (const size_t bytes : {size_t{30'000}, size_t{60'000}}) {  // The window is 64 KiB.
    const size_t before = client->reply(id).messages.size();
    client->send(id, rpc_test::framed(std::string(bytes, 's')));
    REQUIRE(client->pump([&] { return client->reply(id).messages.size() > before; }));
  }
}

TEST_CASE("memory budget: a medium request overtakes the large ones of its connection") {
  BudgetRig rig(false);
  auto client = rpc_test::Client::connect(rig.world, *rig.server);
  constexpr size_t kCalls = 100, kMediumBytes = 10'000;
  for (size_t i = 0; i < kCalls; ++i) client->call("/t.T/Hold", rpc_test::framed(std::string(kMiB / 2, 'q')));
  for (int i = 0; i < 500; ++i) client->turn();
  client->call("/t.T/Hold", rpc_test::framed(std::string(kMediumBytes, 'm')));
  size_t overtaken_by = 0;
  const auto has_arrived = [&] {
    // The client sends all that the server allows. Else the order would be nghttp2's, which in newer releases is oldest first.
    for (int i = 0; i < 500; ++i) client->turn();
    if (std::ranges::any_of(rig.held, [&](const rpc::UnaryCall& call) { return call.request().size() == kMediumBytes; })) {
      return true;
    }
    overtaken_by += rig.answer_held();
    return false;
  };
  REQUIRE(client->pump(has_arrived, std::chrono::seconds(60)));
  CHECK(overtaken_by < kCalls / 2);
}

TEST_CASE("memory budget: small requests wait at their client, and the streams of their connection go on") {
  BudgetRig rig(false);
  auto client = rpc_test::Client::connect(rig.world, *rig.server);
  const http2::StreamId keep_alive = client->call("/t.T/Acknowledge", "", {}, true);
  constexpr size_t kCalls = 3000, kBytes = 15'000;
  static_assert(kCalls * kBytes > 64 * kMiB / 2);
  for (size_t i = 0; i < kCalls; ++i) client->call("/t.T/Hold", rpc_test::framed(std::string(kBytes, 'q')));
  for (int i = 0; i < 2000; ++i) client->turn();
  CHECK(rig.held.size() < kCalls);
  // Turns are counted, not time: a paused connection would be read only a few times in so many.
  for (size_t renewals = 1; renewals <= 100; ++renewals) {
    client->send(keep_alive, rpc_test::framed("renew"));
    for (int i = 0; i < 10; ++i) client->turn();
    REQUIRE(client->reply(keep_alive).messages.size() == renewals);
  }
  size_t answered = 0;
  REQUIRE(client->pump([&] { return (answered += rig.answer_held()) == kCalls; }, std::chrono::seconds(60)));
  CHECK(rig.budget->refusals() == 0);
}

TEST_CASE("memory budget: clients that stop in the middle of large requests block no other") {
  BudgetRig rig(false);
  const std::string whole = rpc_test::framed(std::string(kMiB, 'q'));
  std::vector<std::unique_ptr<rpc_test::Client>> stalled;
  for (int i = 0; i < 7; ++i) {
    stalled.push_back(rpc_test::Client::connect(rig.world, *rig.server));
    for (int call = 0; call < 3; ++call) stalled.back()->call("/t.T/Hold", whole.substr(0, 1000), {}, true);
    for (int turn = 0; turn < 20; ++turn) stalled.back()->turn();
  }
  auto client = rpc_test::Client::connect(rig.world, *rig.server);
  client->call("/t.T/Hold", whole);
  REQUIRE(client->pump([&] { return rig.held.size() == 1; }, std::chrono::seconds(60)));
  CHECK(rig.held[0].request().size() == kMiB);
}

TEST_CASE("memory budget: a request that is larger than the reserve arrives although others hold all the room") {
  BudgetRig rig(false);
  rpc::Reservation others(rig.budget, rpc::Use::kRequest);
  others.resize(rig.budget->limit_bytes());
  rpc::ServerOptions options;
  options.message_bytes_max = 16 * kMiB;
  auto client = rpc_test::Client::connect(rig.world, *rig.server, options);
  const size_t bytes = rig.budget->request_reserve_bytes();
  client->call("/t.T/Hold", rpc_test::framed(std::string(bytes, 'q')));
  REQUIRE(client->pump([&] { return rig.held.size() == 1; }, std::chrono::seconds(60)));
  CHECK(rig.held[0].request().size() == bytes);
}

TEST_CASE("memory budget: unread responses and cancelled requests are counted until they are gone") {
  for (const bool split : {false, true}) {
    BudgetRig rig(split);
    auto client = rpc_test::Client::connect(rig.world, *rig.server);
    const http2::StreamId id = client->call("/t.T/Hold", rpc_test::framed(std::string(50'000, 'q')));
    REQUIRE(client->pump([&] { return rig.held.size() == 1; }));
    client->session().reset(id, http2::ErrorCode::kCancel);
    REQUIRE(client->pump([&] { return rig.held[0].cancelled(); }));
    CHECK(rig.budget->request_bytes() >= 50'000);

    client->reading = false;
    for (int i = 0; i < 20; ++i) client->call("/t.T/Big", rpc_test::framed(""));
    REQUIRE(client->pump([&] { return rig.budget->response_bytes() >= kMiB; }));
    CHECK(rig.answer_held() == 1);
    client->reading = true;
    REQUIRE(client->pump([&] { return rig.budget->response_bytes() == 0 && rig.budget->request_bytes() == 0; }));
  }
}

TEST_CASE("memory budget: a full backlog stops the reading, and each request is then answered intact") {
  BudgetRig rig(false);
  rpc::Reservation others(rig.budget, rpc::Use::kRequest);
  others.resize(rig.budget->request_room().capacity);
  auto client = rpc_test::Client::connect(rig.world, *rig.server);
  // With an open stream, only a full backlog stops the reading.
  const http2::StreamId keep_alive = client->call("/t.T/Acknowledge", rpc_test::framed("renew"), {}, true);
  REQUIRE(client->pump([&] { return client->reply(keep_alive).messages.size() == 1; }));
  constexpr size_t kCalls = 9000, kBytes = 400;  // fits the narrowest window
  std::map<http2::StreamId, std::string> requests;
  for (size_t i = 0; i < kCalls; ++i) {
    const std::string request = std::to_string(i) + std::string(kBytes, 'q');
    requests[client->call("/t.T/Hold", rpc_test::framed(request))] = request;
  }
  for (int i = 0; i < 200; ++i) client->turn();
  CHECK(rig.server->stats().bytes_received > rpc::kGuaranteedBytes);
  CHECK(rig.server->stats().bytes_received < kCalls * kBytes / 4 * 3);
  CHECK(rig.budget->request_bytes() <= others.bytes() + rig.budget->request_reserve_bytes());

  client->send(keep_alive, rpc_test::framed("renew"));
  const auto echo_all = [&] {
    for (rpc::UnaryCall& call : std::exchange(rig.held, {})) call.finish(std::string(call.request()));
    return std::ranges::all_of(requests, [&](const auto& request) { return client->reply(request.first).closed; });
  };
  REQUIRE(client->pump(echo_all, std::chrono::seconds(60)));
  for (const auto& [id, request] : requests) REQUIRE(client->reply(id).messages == std::vector<std::string>{request});
  CHECK(client->pump([&] { return client->reply(keep_alive).messages.size() == 2; }));
  CHECK(client->pump([&] { return rig.budget->request_bytes() == others.bytes(); }));
  CHECK(rig.budget->refusals() == 0);
}

TEST_CASE("memory budget: an aborted short Range ends with a code that clients retry, and an aborted write does not") {
  for (const bool is_range : {true, false}) {
    CAPTURE(is_range);
    BudgetRig rig(false);
    const std::string path = is_range ? "/etcdserverpb.KV/Range" : "/etcdserverpb.KV/Put", response(20'000, 'v');
    const auto hold = [&rig](rpc::UnaryCall call) { rig.held.push_back(std::move(call)); };
    rig.server->add_unary(path, hold, rpc::Pace::kPrompt, nullptr, wire::method_kind(path));
    rpc::Reservation others(rig.budget, rpc::Use::kUnsent);
    others.resize(rig.budget->response_bytes_max());
    auto client = rpc_test::Client::connect(rig.world, *rig.server);
    for (const bool is_aborted : {true, false}) {
      const http2::StreamId id = client->call(path, rpc_test::framed("x"));
      REQUIRE(client->pump([&] { return !rig.held.empty(); }));
      std::exchange(rig.held, {}).front().finish(response);
      REQUIRE(rig.budget->whole().responses.size() == 1);
      if (is_aborted) rig.budget->whole().responses.front()->abort();
      const rpc_test::Reply& reply = client->reply(id);
      REQUIRE(client->pump([&] { return reply.closed; }));
      const bool invites_retry = reply.field("grpc-status") == "14" || reply.error == http2::ErrorCode::kRefusedStream;
      CHECK(invites_retry == (is_aborted && is_range));
      CHECK(reply.messages == std::vector<std::string>(is_aborted ? 0 : 1, response));
    }
  }
}

TEST_CASE("memory budget: an aborted shared body ends its stream before later messages, and other streams get it whole") {
  BudgetRig rig(false);
  std::vector<std::shared_ptr<rpc::ServerStream>> streams;
  rig.server->add_stream("/t.T/Watch", [&streams](std::shared_ptr<rpc::ServerStream> stream) {
    streams.push_back(stream);
    return return_when_ended(std::move(stream));
  });
  auto client = rpc_test::Client::connect(rig.world, *rig.server);
  const rpc_test::Reply& aborted = client->reply(client->call("/t.T/Watch", "", {}, true));
  const rpc_test::Reply& intact = client->reply(client->call("/t.T/Watch", "", {}, true));
  REQUIRE(client->pump([&] { return streams.size() == 2; }));
  std::string body;
  while (body.size() < kMiB) body += std::to_string(body.size()) + ',';
  rpc::SharedResponse shared(*streams[0]->context().connection, body);
  for (const auto& stream : streams) {
    REQUIRE(stream->try_write_long("head", shared.copy_for(*stream->context().connection)));
    REQUIRE(stream->try_write("later", nullptr));
  }
  shared.abort();
  REQUIRE(rig.budget->whole().responses.size() == 2);
  rig.budget->whole().responses.front()->abort();
  REQUIRE(client->pump([&] { return aborted.closed && intact.messages.size() == 2; }));
  CHECK(aborted.messages.empty());
  CHECK((aborted.field("grpc-status") == "14" || aborted.error == http2::ErrorCode::kRefusedStream));
  CHECK((intact.messages == std::vector<std::string>{"head" + body, "later"}));
  CHECK(rig.budget->bytes(rpc::Use::kShared) == 0);
}
