#include "member/admission/admission.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <deque>
#include <list>
#include <map>

#include "cluster/config.h"
#include "member/errors.h"
#include "member/metrics.h"
#include "rpc.pb.h"
#include "rpc/shared_response.h"
#include "sim/harness/sim_loop.h"

namespace {

using member::Admission;
using member::Lane;

constexpr member::LaneLimits kWriteLimits = member::kLaneLimits[static_cast<size_t>(Lane::kWrite)];
constexpr member::LaneLimits kScanLimits = member::kLaneLimits[static_cast<size_t>(Lane::kScan)];

// An Admission whose requests run until the test finishes them. A client is named by its peer text.
struct AdmissionRig {
  struct Client {
    std::deque<Admission::Slot> running;
    std::map<std::string, size_t> refused;  // by error text
    bool cancelled = false, needs_leader = false, is_built_whole = false;
    const rpc::MemoryAccount* account = nullptr;
    std::function<void()> on_start = [] {};  // of a queued request
  };
  struct Request final : Admission::Job {
    explicit Request(Client& of) : client(of) {}
    void start(Admission::Slot slot) override {
      client.running.push_back(std::move(slot));
      client.on_start();
    }
    void refuse(base::Status why) override { ++client.refused[std::string(why.text())]; }
    bool abandoned() const override { return client.cancelled; }
    bool needs_leader() const override { return client.needs_leader; }
    Client& client;
  };

  Client& send(std::string_view peer, Lane lane, size_t count, size_t bytes = 10, std::string_view key = "key") {
    Client& client = clients[peer];
    const member::Demand demand{lane, bytes, key, peer, client.account, client.is_built_whole};
    for (size_t i = 0; i < count; ++i) {
      if (admission.try_start(demand, [&](Admission::Slot slot) { client.running.push_back(std::move(slot)); })) continue;
      admission.enqueue(demand, "", std::make_unique<Request>(client));
    }
    return client;
  }
  void run_for(base::Duration time) {
    bool over = false;
    loop.after(time, [&over] { over = true; });
    while (!over) loop.step();
  }
  void settle() { run_for(std::chrono::microseconds(1)); }
  void tick_after(base::Duration time) {
    run_for(time);
    admission.tick();
  }

  static constexpr std::chrono::seconds kQueueTimeout{7};
  sim::SimClock clock;
  sim::SimLoop loop{clock};
  cluster::Config config;
  member::Metrics metrics{config};
  bool has_leader = true, has_room = true;
  uint64_t backlog = 0;
  size_t store_room = SIZE_MAX;
  bool is_next_commit_full = false;
  const Admission::Parts parts = {loop,
                                  metrics,
                                  [this] { return has_leader; },
                                  [this] { return has_room; },
                                  [this] { return backlog; },
                                  [this] { return store_room; },
                                  [this] { return is_next_commit_full; }};
  Admission admission{parts, cluster::plan_memory(0), kQueueTimeout};
  std::map<std::string_view, Client> clients;
};

member::Demand demand_for(std::string_view path, const std::string& request) {
  return member::demand_of(member::request_form(path).value_or(member::RequestForm::kRevoke), rpc::CallContext(), request);
}

}  // namespace

TEST_CASE("admission: requests that come one at a time are never queued") {
  AdmissionRig rig;
  for (int i = 0; i < 5000; ++i) {
    AdmissionRig::Client& client = rig.send("a:1", Lane::kWrite, 1);
    REQUIRE(client.running.size() == 1);
    client.running.clear();
    rig.settle();
  }
  CHECK(rig.metrics.request_queue_wait.count() == 0);
}

TEST_CASE("admission: a flood gets one batch, and the first free slot goes to another client") {
  for (const size_t bytes : {size_t{10}, size_t{1} << 20}) {
    AdmissionRig rig;
    AdmissionRig::Client& flood = rig.send("a:1", Lane::kWrite, 5000, bytes);
    rig.settle();
    CHECK(flood.running.size() == std::min(kWriteLimits.batch_requests, kWriteLimits.batch_bytes / bytes));
    for (int i = 0; i < 100; ++i) {
      flood.running.pop_front();
      rig.settle();
    }
    const AdmissionRig::Client& polite = rig.send("a:2", Lane::kWrite, 1);
    flood.running.pop_front();
    rig.settle();
    CHECK(polite.running.size() == 1);
    for (const Lane lane : {Lane::kGet, Lane::kScan, Lane::kRevoke}) rig.send("a:3", lane, 1);
    CHECK(rig.clients["a:3"].running.size() == 3);
    CHECK(flood.refused.empty());
  }
}

TEST_CASE("admission: a client is charged for the CPU time of its starts, and not for pauses of the process") {
  constexpr auto kTime = std::chrono::milliseconds(1);
  for (const bool is_pause : {false, true}) {
    CAPTURE(is_pause);
    AdmissionRig rig;
    rig.has_room = false;
    AdmissionRig::Client& slow = rig.send("a:1", Lane::kWrite, 1000);
    const AdmissionRig::Client& other = rig.send("a:2", Lane::kWrite, 1000);
    slow.on_start = [&] { is_pause ? rig.clock.pause(kTime) : rig.clock.advance(kTime); };
    rig.has_room = true;
    while (slow.running.size() + other.running.size() < kWriteLimits.batch_requests) rig.loop.step();
    CHECK((is_pause ? 2 * slow.running.size() > other.running.size() : 100 * slow.running.size() < other.running.size()));
  }
}

TEST_CASE("admission: a pause while the CPU time is read is not charged to the next start") {
  AdmissionRig rig;
  rig.has_room = false;
  AdmissionRig::Client& first = rig.send("a:1", Lane::kWrite, 1000);
  AdmissionRig::Client& second = rig.send("a:2", Lane::kWrite, 1000);
  first.on_start = second.on_start = [&rig] { rig.clock.advance(std::chrono::microseconds(30)); };
  rig.clock.on_cpu_time_read = [&] {
    if (first.running.size() + second.running.size() == 1) rig.clock.pause(std::chrono::milliseconds(100));
  };
  rig.has_room = true;
  while (first.running.size() + second.running.size() < kWriteLimits.batch_requests) rig.loop.step();
  CHECK(std::min(first.running.size(), second.running.size()) > kWriteLimits.batch_requests / 3);
}

TEST_CASE("admission: while no write finishes, further batches start up to a bound") {
  AdmissionRig rig;
  const AdmissionRig::Client& flood = rig.send("a:1", Lane::kWrite, 10'000);
  rig.run_for(std::chrono::seconds(1));
  CHECK(flood.running.size() == kWriteLimits.running_requests);
}

TEST_CASE("admission: a flood across a long round trip is limited by the member's speed, and queues one batch") {
  constexpr auto kLatency = std::chrono::milliseconds(30), kStep = std::chrono::milliseconds(1);
  constexpr size_t kFinishedPerStepMax = 50, kPipeline = kFinishedPerStepMax * (kLatency / kStep);
  for (const Lane lane : {Lane::kWrite, Lane::kGet}) {
    AdmissionRig rig;
    AdmissionRig::Client& flood = rig.send("a:1", lane, 60'000);
    std::deque<base::Instant> started;
    size_t finished = 0;
    for (int step = 0; step < 1000; ++step) {
      started.resize(flood.running.size(), rig.clock.now());
      rig.run_for(kStep);
      for (finished = 0; finished < kFinishedPerStepMax && rig.clock.now() - started.front() >= kLatency; ++finished) {
        started.pop_front();
        flood.running.pop_front();
      }
      rig.settle();
    }
    CHECK(finished == kFinishedPerStepMax);
    CHECK(flood.running.size() > kPipeline);
    CHECK(flood.running.size() < kPipeline + kWriteLimits.batch_requests + 2 * kFinishedPerStepMax);
  }
}

TEST_CASE("admission: few writes are in progress while applying is behind") {
  AdmissionRig rig;
  rig.backlog = member::kApplyBacklogMax;
  const AdmissionRig::Client& flood = rig.send("a:1", Lane::kWrite, 10'000);
  rig.run_for(std::chrono::seconds(1));
  CHECK(flood.running.size() == member::kBackloggedWritesMax);
  --rig.backlog;
  rig.run_for(std::chrono::seconds(1));
  CHECK(flood.running.size() == kWriteLimits.running_requests);
}

TEST_CASE("admission: large writes wait for room in the store, and small ones pass them") {
  constexpr size_t kLarge = size_t{1} << 20;
  AdmissionRig rig;
  rig.store_room = cluster::plan_memory(0).pending_batch / member::kStoreReserveDivisor + kLarge;
  const AdmissionRig::Client& flood = rig.send("a:1", Lane::kWrite, 3, kLarge);
  const AdmissionRig::Client& polite = rig.send("a:2", Lane::kWrite, 1, member::kSmallWriteBytes);
  rig.run_for(std::chrono::seconds(10));
  rig.admission.tick();
  CHECK(flood.running.size() == 2);
  CHECK(polite.running.size() == 1);
  rig.store_room += 2 * kLarge;
  rig.run_for(std::chrono::seconds(1));
  CHECK(flood.running.size() == 3);
  CHECK(flood.refused.empty());
}

TEST_CASE("admission: while the next commit is full, each commit admits only a share of the large writes") {
  const size_t share = cluster::plan_memory(0).pending_batch / member::kLargeWritesPerCommitDivisor;
  AdmissionRig rig;
  rig.is_next_commit_full = true;
  const AdmissionRig::Client& flood = rig.send("a:1", Lane::kWrite, 5, share / 2);
  const AdmissionRig::Client& polite = rig.send("a:2", Lane::kWrite, 1, member::kSmallWriteBytes);
  rig.run_for(std::chrono::seconds(1));
  CHECK(flood.running.size() == 2);
  CHECK(polite.running.size() == 1);
  rig.admission.on_committed();
  rig.run_for(std::chrono::seconds(1));
  CHECK(flood.running.size() == 4);
  rig.is_next_commit_full = false;
  rig.run_for(std::chrono::seconds(1));
  CHECK(flood.running.size() == 5);
}

TEST_CASE("admission: range reads that never finish do not block those of others") {
  AdmissionRig rig;
  CHECK(rig.send("a:1", Lane::kScan, 100).running.size() == kScanLimits.running_per_flow);
  std::vector<std::string> keys;
  for (int i = 0; i < 100; ++i) keys.push_back("/" + std::to_string(i) + "/");
  for (const std::string& key : keys) rig.send("a:1", Lane::kScan, 100, 10, key);
  rig.run_for(std::chrono::seconds(1));
  CHECK(rig.admission.running(Lane::kScan) >= kScanLimits.running_requests);
  CHECK(rig.admission.running(Lane::kScan) <= kScanLimits.running_requests + keys.size());
  AdmissionRig::Client& polite = rig.send("a:2", Lane::kScan, 2);
  for (int i = 0; i < 2; ++i) {
    rig.settle();
    CHECK(polite.running.size() == 1);
    polite.running.clear();
  }
}

TEST_CASE("admission: only the responses that are built whole wait for a client that does not read") {
  AdmissionRig rig;
  const auto stuck = std::make_shared<rpc::MemoryAccount>(rig.admission.budget());
  rpc::MemoryAccount reading(rig.admission.budget());
  rig.clients["a:1"].account = stuck.get();
  rig.clients["a:2"].account = &reading;
  std::list<rpc::SharedResponse> unread;
  while (!stuck->has_response_backlog()) unread.emplace_back(*stuck, std::to_string(unread.size()) + std::string(16'000, 'a'));
  AdmissionRig::Client& first = rig.send("a:1", Lane::kGet, 10);
  CHECK(first.running.size() == 10);
  first.running.clear();
  first.is_built_whole = rig.clients["a:2"].is_built_whole = true;
  rig.send("a:1", Lane::kScan, 10);
  const AdmissionRig::Client& second = rig.send("a:2", Lane::kScan, 10);
  rig.run_for(std::chrono::seconds(1));
  CHECK(first.running.empty());
  CHECK(second.running.size() == member::kBuiltWholePerFlowMax);
  unread.clear();
  rig.run_for(std::chrono::seconds(1));
  CHECK(first.running.size() == member::kBuiltWholePerFlowMax);
}

TEST_CASE("admission: a full queue refuses the heaviest client only") {
  AdmissionRig rig;
  rig.has_room = false;
  AdmissionRig::Client& flood = rig.send("a:1", Lane::kWrite, member::kQueuedRequestsMax + 10);
  CHECK(flood.refused["etcdserver: too many requests"] == 10);
  CHECK(rig.send("a:2", Lane::kWrite, 100).refused.empty());
  CHECK(rig.metrics.request_queue_refused.value() == 10);
}

TEST_CASE("admission: queued requests fail with the right error and never start") {
  AdmissionRig rig;
  rig.has_room = false;
  AdmissionRig::Client& client = rig.send("a:1", Lane::kWrite, 3);
  rig.tick_after(std::chrono::seconds(1));
  REQUIRE(client.refused.empty());
  std::string expected;
  SUBCASE("cancelled while the lane is blocked") {
    client.cancelled = true;
    rig.tick_after(std::chrono::seconds(1));
    expected = "context canceled";
  }
  SUBCASE("cancelled just before its turn") {
    client.cancelled = true;
    expected = "context canceled";
  }
  SUBCASE("the leader that it requires is lost") {
    client.needs_leader = true;
    rig.has_leader = false;
    rig.tick_after(std::chrono::seconds(1));
    expected = member::errors::no_leader().text();
  }
  SUBCASE("no leader for long") {
    rig.has_leader = false;
    rig.tick_after(AdmissionRig::kQueueTimeout);
    expected = member::errors::timeout().text();
  }
  SUBCASE("the member cannot apply for long") {
    rig.tick_after(AdmissionRig::kQueueTimeout);
    expected = member::errors::too_many_requests().text();
  }
  SUBCASE("shutdown") {
    rig.admission.stop();
    expected = member::errors::stopped().text();
  }
  rig.has_room = true;
  rig.run_for(std::chrono::seconds(1));
  CHECK(client.refused[expected] == 3);
  CHECK(client.running.empty());
}

TEST_CASE("admission: the lane and key of a request") {
  etcdserverpb::RangeRequest range;
  range.set_key("/a");
  CHECK(demand_for("/etcdserverpb.KV/Range", range.SerializeAsString()).lane == Lane::kGet);
  range.set_range_end("/b");
  CHECK(demand_for("/etcdserverpb.KV/Range", range.SerializeAsString()).lane == Lane::kScan);

  etcdserverpb::TxnRequest txn;
  txn.add_compare()->set_key("/registry/pods/x");
  txn.add_success()->mutable_request_range()->set_key("other");
  CHECK(demand_for("/etcdserverpb.KV/Txn", txn.SerializeAsString()).lane == Lane::kGet);
  txn.mutable_compare(0)->set_range_end("z");
  CHECK(demand_for("/etcdserverpb.KV/Txn", txn.SerializeAsString()).lane == Lane::kScan);
  txn.add_failure()->mutable_request_put()->set_key("third");
  const std::string bytes = txn.SerializeAsString();
  CHECK(demand_for("/etcdserverpb.KV/Txn", bytes).lane == Lane::kWrite);
  CHECK(demand_for("/etcdserverpb.KV/Txn", bytes).key == "/registry/pods/x");
  CHECK(demand_for("/etcdserverpb.KV/Txn", "\x12\xff").key.empty());

  for (const char* path : {"/etcdserverpb.KV/Compact", "/etcdserverpb.Lease/LeaseKeepAlive", "/etcdserverpb.Watch/Watch",
                           "/etcdserverpb.Cluster/MemberRemove", "/grpc.health.v1.Health/Check"}) {
    CHECK(!member::request_form(path));
  }
}

TEST_CASE("admission: the level at which the paths of two requests differ") {
  const auto path = [](std::string_view name, std::string_view peer, std::string_view key) {
    return member::path_of({Lane::kGet, 0, key, peer, nullptr}, name);
  };
  const auto level = [](const member::FairQueue::Path& a, const member::FairQueue::Path& b) {
    return std::ranges::mismatch(a, b).in1 - a.begin();
  };
  CHECK(level(path("u", "a:1", "k"), path("v", "a:1", "k")) == 0);
  CHECK(level(path("a", "a:1", "k"), path("", "a:1", "k")) == 0);
  CHECK(level(path("", "[::1]:1", "k"), path("", "[::2]:1", "k")) == 0);
  CHECK(level(path("", "a:1", "k"), path("", "a:2", "k")) == 1);
  CHECK(level(path("u", "a:1", "x/1"), path("u", "b:1", "y/1")) == 2);
  CHECK(level(path("u", "a:1", "/registry/pods/n/1"), path("u", "a:1", "/registry/events/n/1")) == 3);
  CHECK(level(path("u", "a:1", "k"), path("u", "b:1", "l")) == 4);
  CHECK(level(path("u", "a:1", "/registry/pods/m/1"), path("u", "a:1", "/registry/pods/n/2")) == 5);
}
