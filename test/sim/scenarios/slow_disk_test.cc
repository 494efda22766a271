// Disks that take 150 ms or more for a write: reads do not wait for them, and a member that loses power during such a write
// recovers.
#include <doctest/doctest.h>

#include <algorithm>
#include <cstdint>
#include <string>
#include <vector>

#include "base/log.h"
#include "rpc.pb.h"
#include "sim/harness/clients.h"
#include "sim/harness/cluster.h"
#include "sim/harness/three.h"
#include "unit/sized.h"

namespace {

using base::Duration;
using sim::Machine;
using namespace std::chrono_literals;

constexpr int64_t kSlowness = 300;  // multiplies a latency of up to 1 ms, so the mean is 150 ms
constexpr int kWriters = 50;
constexpr Duration kReadMax = 4ms;  // four hops between members, two to the client, of at most 0.5 ms

// At each member, clients that put sequentially and one that reads occasionally.
class Load {
 public:
  explicit Load(sim::Cluster& cluster) : cluster_(cluster) {}
  void write(Machine& machine) {
    etcdserverpb::PutRequest request;
    request.set_key("key");
    request.set_value(std::to_string(++writes_sent_));
    send(machine, wire::Op::kPut, request, [this, &machine](const sim::Answer& answer) {
      written += answer.kind == sim::Answer::kOk ? 1 : 0;
      if (!stopped) write(machine);
    });
  }
  void read(Machine& machine) {
    etcdserverpb::RangeRequest request;
    request.set_key("key");
    const base::Instant sent_at = cluster_.world().now();
    send(machine, wire::Op::kRange, request, [this, sent_at](const sim::Answer& answer) {
      CHECK(answer.kind == sim::Answer::kOk);
      reads.push_back(cluster_.world().now() - sent_at);
    });
  }

  bool stopped = false;
  int written = 0;
  std::vector<Duration> reads;

 private:
  void send(Machine& machine, wire::Op op, const google::protobuf::Message& request, sim::Cluster::Done done) {
    cluster_.call(
        machine,
        [&machine, op, bytes = request.SerializeAsString()](member::Node&, sim::Cluster::Reply reply) {
          sim::serve(machine, op, bytes, std::move(reply));
        },
        sim::kPatience, std::move(done));
  }
  sim::Cluster& cluster_;
  int writes_sent_ = 0;
};

void wait_until_served(sim::Cluster& cluster) {
  REQUIRE(cluster.world().run_while_not(sim::kReadyWithin, [&cluster] {
    return cluster.leader() != nullptr && std::ranges::all_of(cluster.machines(), [](const auto& m) { return m->serves(); });
  }));
  cluster.world().run_for(1s);
}

}  // namespace

TEST_CASE("slow disk: a linearizable read waits for no write, alone, at the leader and at a follower") {
  base::log::set_level(base::log::Level::kPanic);
  for (const size_t members : {1, 3}) {
    for (uint64_t seed = 1; seed <= 3; ++seed) {
      CAPTURE(members);
      CAPTURE(seed);
      sim::Cluster cluster(seed, members);
      cluster.start_all();
      wait_until_served(cluster);
      cluster.network().set_fixed_delay(500us);  // The transports then report the true round trip.
      for (const auto& machine : cluster.machines()) machine->set_slowness(kSlowness, kSlowness / 10);
      Load load(cluster);
      for (const auto& machine : cluster.machines()) {
        for (int i = 0; i < kWriters; ++i) load.write(*machine);
      }
      for (int i = 0; i < 1000; ++i) {
        for (const auto& machine : cluster.machines()) load.read(*machine);
        cluster.world().run_for(3ms);
      }
      load.stopped = true;
      cluster.world().run_for(sim::kPatience);
      CHECK(load.written > 300);
      CHECK(load.reads.size() == 1000 * members);
      CHECK(*std::ranges::max_element(load.reads) <= kReadMax);
      CHECK(cluster.failure() == "");
    }
  }
}

// A committed entry is applied before the local WAL has it. If it reached the engine first, the member could not restart.
TEST_CASE("slow disk: a member that loses power during a write recovers all acknowledged writes") {
  base::log::set_level(base::log::Level::kPanic);
  for (uint64_t seed = 1; seed <= sized(3, 10); ++seed) {
    CAPTURE(seed);
    sim::Cluster cluster(seed, 3);
    cluster.start_all();
    wait_until_served(cluster);
    Machine& slow = *cluster.machines()[seed % 3];
    slow.set_slowness(10 * kSlowness, 1);
    Load load(cluster);
    for (int i = 0; i < kWriters; ++i) load.write(*cluster.leader());
    cluster.world().run_for(300ms + static_cast<int64_t>(seed) * 31ms);
    REQUIRE(slow.up());
    slow.cut_power();
    slow.set_slowness(1, 1);
    load.stopped = true;
    std::string why;
    REQUIRE_MESSAGE(slow.start(&why), why);
    wait_until_served(cluster);
    cluster.world().run_for(sim::kPatience);
    CHECK(load.written > 50);
    CHECK(cluster.failure() == "");
  }
}
