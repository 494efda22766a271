// The members of a new cluster campaign before their election timeout. That must not disturb an election that is under way.
#include <doctest/doctest.h>

#include <algorithm>

#include "base/log.h"
#include "member/replication/reconfiguration.h"
#include "sim/harness/cluster.h"

namespace {

using base::Duration;
using sim::Machine;
using namespace std::chrono_literals;

void start_founders(sim::Cluster& cluster, Duration one_way, Duration sync) {
  base::log::set_level(base::log::Level::kPanic);
  cluster.network().set_fixed_delay(one_way);
  cluster.start_all();
  for (const auto& machine : cluster.machines()) machine->disk_worker().set_cost([sync] { return sync; });
}

bool founders_serve(sim::Cluster& cluster) {
  return std::ranges::all_of(cluster.machines(), [](const auto& machine) { return machine->serves(); });
}

}  // namespace

TEST_CASE("first election: a leadership transfer at any moment after it takes one term") {
  for (int pause_ms = 0; pause_ms <= 600; pause_ms += 10) {
    CAPTURE(pause_ms);
    sim::Cluster cluster(7, 3);
    start_founders(cluster, 1ms, 10ms);
    REQUIRE(cluster.world().run_while_not(5s, [&cluster] { return founders_serve(cluster); }));
    cluster.world().run_for(pause_ms * 1ms);
    Machine& first = *cluster.leader();
    Machine& second = cluster.machine((first.number() + 1) % 3);
    const base::Term term = first.node().requests().term();
    bool moved = false;
    cluster.at_once(first, [&](member::Node& node) {
      node.components().reconfiguration.move_leader(second.id(), 500ms, [&moved](const base::Status& s) { moved = s.ok(); });
    });
    cluster.world().run_for(600ms);
    CHECK(moved);
    CHECK(cluster.leader() == &second);
    CHECK(second.node().requests().term().value() == term.value() + 1);
  }
}

TEST_CASE("first election: it takes one term, also with distance and slow disks") {
  uint64_t seed = 0;
  for (const size_t size : {3, 5}) {
    for (const int one_way_ms : {1, 15, 35, 75}) {
      for (const int sync_ms : {2, 30, 60, 150, 250}) {
        INFO(size, " members, ", one_way_ms, " ms apart, syncs of ", sync_ms, " ms");
        sim::Cluster cluster(++seed, size);
        // With a timeout of only a few syncs, Raft's own timers split the votes.
        for (const auto& machine : cluster.machines()) machine->next_config().election_ms = std::max(1000, 20 * sync_ms);
        start_founders(cluster, one_way_ms * 1ms, sync_ms * 1ms);
        cluster.world().run_for(5s);
        CHECK(founders_serve(cluster));
        CHECK(cluster.machine(0).node().requests().term().value() == 2);  // The founders start in term 1.
      }
    }
  }
}

TEST_CASE("first election: a quorum does not wait for the election timeout, whichever founder is missing") {
  for (size_t missing = 0; missing < 3; ++missing) {
    CAPTURE(missing);
    sim::Cluster cluster(7, 3);
    for (const auto& machine : cluster.machines()) machine->next_config().election_ms = 50'000;
    start_founders(cluster, 1ms, 2ms);
    cluster.machine(missing).kill();
    CHECK(cluster.world().run_while_not(500ms, [&cluster] { return cluster.leader() != nullptr; }));
  }
}
