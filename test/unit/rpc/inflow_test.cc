// How a server treats uploads of different speeds when memory is short, on a clock that only the test advances.
#include "rpc/flow/inflow.h"

#include <doctest/doctest.h>

#include <asio/steady_timer.hpp>
#include <chrono>
#include <deque>
#include <memory>
#include <string>
#include <vector>

#include "sim/harness/sim_loop.h"
#include "unit/rpc/test_client.h"

namespace inflow_test {
namespace {

using namespace std::chrono_literals;

struct Sender {
  std::unique_ptr<rpc_test::Client> client;
  http2::StreamId id = 0;
  size_t bytes_per_step = 0;
};

// The default reserve is 2 MiB. "/t.T/Hold" keeps its calls.
struct InflowRig {
  explicit InflowRig(size_t budget_bytes = size_t{16} << 20) : budget(std::make_shared<rpc::MemoryBudget>(budget_bytes)) {
    world.handlers_per_turn = 20;
    options.message_bytes_max = 4 << 20;
    server->set_memory_budget(budget);
    server->add_unary("/t.T/Hold", [this](rpc::UnaryCall call) { held.push_back(std::move(call)); });
  }
  void use_up_room() { others.resize(budget->request_room().capacity); }
  rpc_test::Client& connect() {
    senders.push_back({rpc_test::Client::connect(world, *server, options), 0, 0});
    return *senders.back().client;
  }
  // Begins a request of `size` bytes with `sent` of them.
  Sender& upload(size_t size, size_t sent, size_t bytes_per_step = 0) {
    const std::string body = rpc_test::framed(std::string(size, 'q')).substr(0, rpc::kMessagePrefixBytes + sent);
    const http2::StreamId id = connect().call("/t.T/Hold", body, {}, true);
    senders.back().id = id;
    run_for(20ms, 1ms);
    senders.back().bytes_per_step = bytes_per_step;
    return senders.back();
  }
  // Timers fire in order, so those that are due have fired when this one has.
  void fire_due_timers() {
    bool has_fired = false;
    asio::steady_timer last(world.home, 0s);
    last.async_wait([&has_fired](const asio::error_code&) { has_fired = true; });
    while (!has_fired) world.turn();
  }
  void run_for(base::Duration time, base::Duration step = 100ms) {
    for (const base::Instant end = clock.now() + time; clock.now() < end;) {
      clock.advance(step);
      fire_due_timers();
      for (Sender& sender : senders) {
        if (sender.bytes_per_step > 0) sender.client->send(sender.id, std::string(sender.bytes_per_step, 'q'));
        sender.client->turn();
      }
    }
  }

  sim::SimClock clock{base::RealClock().now() - 1min};  // behind the real time, so that timers fire as soon as they are due
  rpc_test::World world;
  rpc::ServerOptions options;
  const std::shared_ptr<rpc::MemoryBudget> budget;
  rpc::Reservation others{budget, rpc::Use::kRequest};
  decltype(world.make_server()) server = world.make_server(rpc::ServerOptions(), &clock);
  std::vector<rpc::UnaryCall> held;
  std::deque<Sender> senders;
};

constexpr size_t kAboveReserveBytes = 3 << 20;

TEST_CASE("inflow: while memory is free, a large request gets credit for all of its rest at once") {
  InflowRig rig;
  const Sender& sender = rig.upload(500'000, 60'000);
  CHECK(sender.client->session().send_window(sender.id) >= 440'000);
}

TEST_CASE("inflow: the credit of many large requests is bounded, and returns when they end") {
  constexpr size_t kSize = 500'000, kSent = 20'000, kWindow = 64 << 10;
  InflowRig rig;
  const auto credit_of = [](const Sender& one) { return one.client->session().send_window(one.id); };
  size_t credit = 0;
  for (int i = 0; i < 30; ++i) credit += credit_of(rig.upload(kSize, kSent));
  CHECK(credit <= 30 * kWindow + rig.budget->request_reserve_bytes());
  SUBCASE("the first arrives") { rig.senders[0].client->send(rig.senders[0].id, std::string(kSize - kSent, 'q')); }
  SUBCASE("the first loses its connection") { rig.senders.pop_front(); }
  rig.run_for(100ms, 1ms);
  CHECK(credit_of(rig.upload(kSize, kSent)) >= kSize - kSent);
}

TEST_CASE("inflow: a connection that arrives among many has the same window and guarantee as the first") {
  InflowRig rig;
  const auto next_window = [&rig] {
    const Sender& sender = rig.upload(500'000, 0);
    return sender.client->session().send_window(sender.id);
  };
  const size_t first = next_window();
  for (int i = 0; i < 127; ++i) rig.connect();
  rig.run_for(5ms, 1ms);
  CHECK(next_window() == first);
  rig.use_up_room();
  rig.upload(30'000, 30'000);
  CHECK(rig.held.size() == 1);
}

TEST_CASE("inflow: slow uploads leave a part of the reserve to a fast one") {
  InflowRig rig;
  rig.use_up_room();
  for (int i = 0; i < 8; ++i) rig.upload(400'000, 40'000, 100);
  rig.run_for(6s);
  rig.upload(600'000, 600'000);
  rig.run_for(100ms, 1ms);
  CHECK(rig.held.size() == 1);
  CHECK(rig.budget->refusals() == 0);
}

TEST_CASE("inflow: the time in which the server did not run is no stall of a client") {
  InflowRig rig;
  rig.use_up_room();
  const Sender& first = rig.upload(kAboveReserveBytes, 100'000);
  rig.upload(kAboveReserveBytes, 100'000);
  rig.run_for(2 * rpc::kStallTime, 2 * rpc::kStallTime);
  rig.run_for(rpc::kStallTime / 2);
  CHECK(rig.budget->refusals() == 0);
  rig.run_for(rpc::kStallTime);
  CHECK(first.client->ended);
}

TEST_CASE("inflow: the time that a handler takes is no stall of its client") {
  InflowRig rig;
  rig.use_up_room();
  const Sender& first = rig.upload(kAboveReserveBytes, kAboveReserveBytes);
  rig.run_for(300ms, 1ms);
  REQUIRE(rig.held.size() == 1);
  rig.upload(kAboveReserveBytes, 100'000);
  rig.run_for(2 * rpc::kStallTime);
  SUBCASE("the client has cancelled the call") {
    first.client->session().reset(first.id, http2::ErrorCode::kCancel);
    rig.run_for(2 * rpc::kStallTime);
    CHECK_FALSE(first.client->ended);
  }
  SUBCASE("the client stalls only after the response") {
    first.client->give_credit = false;
    rig.held[0].finish(std::string(2 * size_t{http2::kStreamWindowBytes}, 'r'));
    rig.run_for(rpc::kStallTime / 2);
    CHECK_FALSE(first.client->ended);
    rig.run_for(rpc::kStallTime);
    CHECK(first.client->ended);
  }
}

TEST_CASE("inflow: a stalled client is not closed if its memory would help nobody") {
  InflowRig rig;
  rig.use_up_room();
  rig.upload(kAboveReserveBytes, 100'000, 100);
  rig.upload(kAboveReserveBytes, 100'000);
  const Sender& stalled = rig.upload(200'000, 100'000);
  rig.run_for(2 * rpc::kStallTime);
  CHECK(rig.budget->starved_at().load() > rig.clock.now() - 1s);
  CHECK_FALSE(stalled.client->ended);
}

TEST_CASE("inflow: a connection that is not read for lack of memory does not fail its keep-alive") {
  InflowRig rig;
  rig.use_up_room();
  rig.options.keepalive_interval = rig.options.keepalive_timeout = 1s;
  rpc_test::Client& client = rig.connect();
  constexpr size_t kCalls = 4000;
  for (size_t i = 0; i < kCalls; ++i) client.call("/t.T/Hold", rpc_test::framed(std::string(400, 'q')));
  rig.run_for(200ms, 1ms);
  rig.run_for(4s);
  CHECK(rig.held.size() < kCalls);
  CHECK_FALSE(client.ended);
}

}  // namespace
}  // namespace inflow_test
