// The leader dies, hands over, or is only believed to be gone: how soon the others write, and what nobody may notice.
#include <doctest/doctest.h>

#include <algorithm>
#include <vector>

#include "base/log.h"
#include "member/leases.h"
#include "member/replication/raft_driver.h"
#include "member/replication/reconfiguration.h"
#include "rpc.pb.h"
#include "sim/harness/clients.h"
#include "sim/harness/cluster.h"

namespace {

using base::Duration;
using sim::Machine;
using namespace std::chrono_literals;

constexpr Duration kFailoverReadyWithin = 20s;
constexpr Duration kFailoverPatience = 6s;  // less than the servers': what is lost between two leaders is not answered in time

class Trial {
 public:
  explicit Trial(uint64_t seed) : cluster(seed, 3) {
    base::log::set_level(base::log::Level::kPanic);
    cluster.start_all();
    REQUIRE(cluster.world().run_while_not(kFailoverReadyWithin, [this] { return agreed(); }));
    cluster.world().run_for(1s);
    REQUIRE(agreed());
  }
  // Everybody who is up serves and knows the same leader.
  bool agreed() {
    const Machine* leader = cluster.leader();
    return leader != nullptr && std::ranges::all_of(cluster.machines(), [&](const auto& machine) {
             return !machine->up() || (machine->serves() && machine->node().requests().leader() == leader->id());
           });
  }
  Machine& other_than(const Machine& one) { return *cluster.machines()[one.number() == 0 ? 1 : 0]; }
  void put(Machine& machine) {
    etcdserverpb::PutRequest request;
    request.set_key("key");
    request.set_value(std::to_string(++sent));
    cluster.call(
        machine,
        [&machine, bytes = request.SerializeAsString()](member::Node&, sim::Cluster::Reply reply) {
          sim::serve(machine, wire::Op::kPut, bytes, std::move(reply));
        },
        kFailoverPatience, [this](const sim::Answer& answer) { ++(answer.kind == sim::Answer::kOk ? done : failed); });
  }

  sim::Cluster cluster;
  int sent = 0, done = 0, failed = 0;
};

}  // namespace

TEST_CASE("failover: the leader's process dies and the others write again at once, half of the time within 300 ms") {
  std::vector<Duration> times;
  for (uint64_t seed = 1; seed <= 25; ++seed) {
    CAPTURE(seed);
    Trial trial(seed);
    Machine& leader = *trial.cluster.leader();
    leader.kill();
    const base::Instant died = trial.cluster.world().now();
    while (trial.done == 0 && trial.cluster.world().now() - died < 10s) {
      for (const auto& machine : trial.cluster.machines()) {
        if (machine->up()) trial.put(*machine);
      }
      trial.cluster.world().run_for(5ms);
    }
    times.push_back(trial.cluster.world().now() - died);
    CHECK(!trial.cluster.failed());
  }
  std::ranges::sort(times);
  CHECK(times[times.size() / 2] <= 300ms);
  CHECK(times.back() <= 3s);  // A split vote costs an election timeout, not more.
}

// Nothing is lost with a read: it is asked again of whoever leads next. (etcd refuses those that were under way.)
TEST_CASE("failover: reads that were under way when the leader died, or come while nobody leads, are answered by the next") {
  for (uint64_t seed = 1; seed <= 10; ++seed) {
    CAPTURE(seed);
    Trial trial(seed);
    trial.put(trial.other_than(*trial.cluster.leader()));
    trial.cluster.world().run_for(1s);
    REQUIRE(trial.done == 1);
    Machine& leader = *trial.cluster.leader();
    etcdserverpb::RangeRequest range;
    range.set_key("key");
    constexpr int kDies = 10;
    int asked = 0, answered = 0;
    for (int i = 0; i < 2000; ++i) {
      if (i == kDies) leader.kill();
      for (const auto& machine : trial.cluster.machines()) {
        if (!machine->up() || machine.get() == &leader) continue;
        ++asked;
        trial.cluster.call(
            *machine,
            [&machine, bytes = range.SerializeAsString()](member::Node&, sim::Cluster::Reply reply) {
              sim::serve(*machine, wire::Op::kRange, bytes, std::move(reply));
            },
            kFailoverPatience, [&answered](const sim::Answer& answer) { answered += answer.kind == sim::Answer::kOk ? 1 : 0; });
      }
      trial.cluster.world().run_for(500us);
    }
    REQUIRE(trial.cluster.world().run_while_not(kFailoverReadyWithin, [&trial] { return trial.agreed(); }));
    trial.cluster.world().run_for(1s);
    CHECK(answered == asked);
  }
}

TEST_CASE("failover: a member that founds a cluster alone is elected once") {
  base::log::set_level(base::log::Level::kPanic);
  for (uint64_t seed = 1; seed <= 15; ++seed) {
    CAPTURE(seed);
    sim::Cluster cluster(seed, 1);
    cluster.machines()[0]->set_slowness(20, 1);  // the vote for itself takes a while to be durable
    cluster.start_all();
    REQUIRE(cluster.world().run_while_not(kFailoverReadyWithin, [&cluster] { return cluster.leader() != nullptr; }));
    CHECK(cluster.leader()->node().requests().term() == base::Term(2));  // 1 is that of the entries that name the members
  }
}

TEST_CASE("failover: who believes a living leader gone disturbs nobody and finds back to it") {
  for (uint64_t seed = 1; seed <= 15; ++seed) {
    CAPTURE(seed);
    Trial trial(seed);
    Machine& leader = *trial.cluster.leader();
    Machine& mistaken = trial.other_than(leader);
    const base::Term term = leader.node().requests().term();
    for (int i = 0; i < 10; ++i) {
      trial.cluster.at_once(mistaken, [&leader](member::Node& node) { node.components().driver.on_gone(leader.id()); });
      trial.put(mistaken);
      trial.put(leader);
      trial.cluster.world().run_for(700ms);
    }
    trial.cluster.world().run_for(kFailoverPatience);
    CHECK(trial.cluster.leader() == &leader);
    CHECK(leader.node().requests().term() == term);
    CHECK(trial.agreed());
    CHECK(trial.done == trial.sent);
  }
}

TEST_CASE("failover: while the leadership is handed over every request is answered, wherever it was asked") {
  for (uint64_t seed = 1; seed <= 15; ++seed) {
    CAPTURE(seed);
    Trial trial(seed);
    const Machine* before = trial.cluster.leader();
    bool handed_over = false;
    for (int i = 0; i < 200; ++i) {
      if (i == 50) {
        trial.cluster.at_once(*trial.cluster.leader(), [&handed_over](member::Node& node) {
          node.components().reconfiguration.hand_over([&handed_over](const base::Status& done) { handed_over = done.ok(); });
        });
      }
      for (const auto& machine : trial.cluster.machines()) trial.put(*machine);
      trial.cluster.world().run_for(500us);
    }
    trial.cluster.world().run_for(kFailoverPatience);
    CHECK(handed_over);
    CHECK(trial.cluster.leader() != before);
    CHECK(trial.failed == 0);
    CHECK(trial.done == trial.sent);
  }
}

TEST_CASE("failover: a leader that stops while the others do does not wait for one of them to lead") {
  for (uint64_t seed = 1; seed <= 10; ++seed) {
    CAPTURE(seed);
    Trial trial(seed);
    Machine& leader = *trial.cluster.leader();
    bool over = false, refused = false;
    trial.cluster.at_once(leader, [&](member::Node& node) {
      node.components().reconfiguration.hand_over([&](const base::Status& done) {
        over = true;
        refused = !done.ok();
      });
    });
    const base::Instant stopped = trial.cluster.world().now();
    trial.cluster.world().run_for(static_cast<int64_t>(seed) * 100us);  // The transfer is under way, further each time.
    for (const auto& machine : trial.cluster.machines()) {
      if (machine.get() != &leader) machine->kill();
    }
    REQUIRE(trial.cluster.world().run_while_not(kFailoverPatience, [&] { return over; }));
    CHECK(trial.cluster.world().now() - stopped < 1s);
    CHECK((refused || trial.cluster.leader() != &leader));
  }
}

TEST_CASE("failover: a leader whose disk stands still hands over; its writes were no concern of the others") {
  for (uint64_t seed = 1; seed <= 5; ++seed) {
    CAPTURE(seed);
    Trial trial(seed);
    Machine& stuck = *trial.cluster.leader();
    stuck.disk_worker().stall(60s);
    for (int i = 0; i < 300; ++i) {
      trial.put(trial.other_than(stuck));
      trial.cluster.world().run_for(10ms);
    }
    CHECK(trial.cluster.leader() != &stuck);
    trial.cluster.world().run_for(60s);
    CHECK(trial.agreed());
    CHECK(trial.done == trial.sent);
    CHECK(trial.cluster.failure() == "");
  }
}

TEST_CASE("failover: a leader stays whose disk pauses for a second, or for longer along with all others") {
  Trial trial(1);
  const Machine* leader = trial.cluster.leader();
  const base::Term term = trial.cluster.leader()->node().requests().term();
  for (int i = 0; i < 20; ++i) {
    for (const auto& machine : trial.cluster.machines()) {
      if (i % 2 == 0 || machine.get() == leader) machine->disk_worker().stall(i % 2 == 0 ? 3s : 1s);
    }
    for (int writes = 0; writes < 400; ++writes) {
      trial.put(*trial.cluster.machines()[0]);
      trial.cluster.world().run_for(10ms);
    }
  }
  CHECK(trial.cluster.leader() == leader);
  CHECK(trial.cluster.leader()->node().requests().term() == term);
}

TEST_CASE("failover: a leader that was removed reads nothing old while the one that is left leads") {
  base::log::set_level(base::log::Level::kPanic);
  sim::Cluster cluster(3, 2);
  cluster.start_all();
  REQUIRE(cluster.world().run_while_not(kFailoverReadyWithin, [&] {
    return cluster.leader() != nullptr && cluster.machine(0).serves() && cluster.machine(1).serves();
  }));
  cluster.world().run_for(2 * kFailoverPatience);  // Connections count when they have lasted.
  Machine& removed = *cluster.leader();
  Machine& left = cluster.machine(1 - removed.number());
  cluster.at_once(removed, [](member::Node& node) {
    node.components().reconfiguration.remove(node.id(), [](const base::Status&) {}, nullptr);
  });
  REQUIRE(cluster.world().run_while_not(1s, [&left] { return left.node().components().driver.alone(); }));
  cluster.network().cut(removed.id(), left.id());
  cluster.network().cut(left.id(), removed.id());
  cluster.at_once(left, [&removed](member::Node& node) { node.components().driver.on_gone(removed.id()); });
  REQUIRE(cluster.world().run_while_not(500ms, [&left] { return left.node().requests().is_leader(); }));
  const auto ask = [&cluster](Machine& machine, wire::Op op, const google::protobuf::Message& request) {
    auto revision = std::make_shared<int64_t>(0);  // 0: no answer
    cluster.call(
        machine,
        [&machine, op, bytes = request.SerializeAsString()](member::Node&, sim::Cluster::Reply reply) {
          sim::serve(machine, op, bytes, std::move(reply));
        },
        kFailoverPatience, [revision](const sim::Answer& answer) { *revision = answer.revision; });
    cluster.world().run_for(100ms);
    return *revision;
  };
  etcdserverpb::PutRequest put;
  put.set_key("key");
  const int64_t written = ask(left, wire::Op::kPut, put);
  REQUIRE(written > 0);
  REQUIRE(removed.up());
  etcdserverpb::RangeRequest range;
  range.set_key("key");
  CHECK(ask(removed, wire::Op::kRange, range) == 0);
}

// SIGSTOP and a moment later SIGCONT: it still takes itself for the leader, and what it says of a lease is heard by its holder.
TEST_CASE("failover: a leader that stood still renews no lease before a quorum says that it still leads") {
  for (uint64_t seed = 1; seed <= 10; ++seed) {
    CAPTURE(seed);
    Trial trial(seed);
    Machine& leader = *trial.cluster.leader();
    etcdserverpb::LeaseGrantRequest grant;
    grant.set_id(77);
    grant.set_ttl(60);
    bool granted = false;
    trial.cluster.call(
        leader,
        [body = grant.SerializeAsString()](member::Node& node, const sim::Cluster::Reply& reply) {
          node.requests().propose_own(wire::Op::kLeaseGrant, body, std::make_unique<sim::ReplyWaiter>(reply));
        },
        kFailoverPatience, [&granted](const sim::Answer& answer) { granted = answer.kind == sim::Answer::kOk; });
    REQUIRE(trial.cluster.world().run_while_not(2s, [&granted] { return granted; }));
    leader.pause();
    for (const auto& other : trial.cluster.machines()) {
      trial.cluster.network().cut(leader.id(), other->id());
      trial.cluster.network().cut(other->id(), leader.id());
    }
    REQUIRE(trial.cluster.world().run_while_not(10s, [&trial] { return trial.cluster.leader() != nullptr; }));
    bool answered = false;
    const auto renew = [&trial, &leader, &answered] {
      trial.cluster.call(
          leader,
          [](member::Node& node, const sim::Cluster::Reply& reply) {
            node.components().leases.renew(
                base::LeaseId(77), [reply](const base::Result<int64_t>& ttl) { reply(ttl.status(), ttl.ok() ? *ttl : 0, {}); });
          },
          kFailoverPatience, [&answered](const sim::Answer& answer) { answered |= answer.kind == sim::Answer::kOk; });
    };
    renew();
    trial.cluster.world().run_for(10ms);
    leader.resume();
    renew();
    trial.cluster.world().run_for(300ms);
    renew();
    trial.cluster.world().run_for(3s);
    CHECK(!answered);
    // Back among the others, where it asks whoever leads.
    trial.cluster.network().heal();
    REQUIRE(trial.cluster.world().run_while_not(10s, [&trial] { return trial.agreed(); }));
    answered = false;
    renew();
    CHECK(trial.cluster.world().run_while_not(kFailoverPatience, [&answered] { return answered; }));
  }
}
