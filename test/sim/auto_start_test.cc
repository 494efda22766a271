// --initial-cluster-state auto, by seed. SEED, FROM, SEEDS and LOG work as in cluster_test.cc.
#include <doctest/doctest.h>

#include <algorithm>
#include <array>
#include <cstdlib>

#include "base/log.h"
#include "sim/auto_start_hosts.h"

namespace sim {
namespace {

using namespace std::chrono_literals;

constexpr uint64_t kAutoStartSeeds = 48;
constexpr base::Duration kRecoveryMax = 180s;

uint64_t env_number(const char* name, uint64_t fallback) {
  const char* text = std::getenv(name);
  return text != nullptr ? std::strtoull(text, nullptr, 10) : fallback;
}

void end_partitions(Site& site) {
  for (const auto& host : site.hosts()) host->partition = 0;
  site.apply_partitions();
}

// Kills, power cuts and partitions at random moments.
void inject_faults(Site& site, base::Duration span) {
  World& world = site.world();
  for (const base::Instant end = world.now() + span; world.now() < end && site.failure().empty();) {
    world.run_for(world.random(3s));
    Host& host = site.random_host();
    switch (world.rng().below(5)) {
      case 0:
        host.kill();
        break;
      case 1:
        host.cut_power();
        break;
      case 2:
        host.partition = 1;
        site.apply_partitions();
        break;
      default:
        if (world.rng().one_in(2)) end_partitions(site);
    }
  }
  end_partitions(site);
}

std::string describe(Site& site) {
  std::string out;
  for (const auto& host : site.hosts()) {
    out += "; " + host->config().name + ": ";
    out += host->is_waiting() ? host->starter().reason() : host->is_voter() ? "voter" : host->is_up() ? "no voter" : "down";
  }
  return out;
}

// False: the run has failed.
bool settle(Site& site) {
  const auto is_over = [&] { return !site.failure().empty() || site.is_complete(); };
  if (!site.world().run_while_not(kRecoveryMax, is_over)) site.fail("the cluster did not become complete" + describe(site));
  return site.failure().empty();
}

void expect_all_data(Site& site) {
  if (!settle(site)) return;
  site.stop_writing();
  if (!settle(site)) return;
  for (const auto& host : site.hosts()) site.check_data(*host);
}

void lose_data(Site& site, Host& host) {
  switch (site.world().rng().below(3)) {
    case 0:
      return (void)host.replace_volume();
    case 1:
      return host.delete_log();
    default:
      return host.corrupt_log();
  }
}

// No fault may make these hosts start, and each must say why.
void expect_waiting(Site& site, size_t first_host, std::string_view reason) {
  inject_faults(site, 20s);
  const auto all_wait = [&] {
    return std::all_of(site.hosts().begin() + static_cast<ptrdiff_t>(first_host), site.hosts().end(), [&](const auto& host) {
      return host->is_waiting() && host->starter().reason().find(reason) != std::string::npos;
    });
  };
  if (!site.world().run_while_not(60s, all_wait)) site.fail("not waiting for " + std::string(reason) + describe(site));
}

// --- scenarios ---

// A founder loses its volume before, during or just after the founding.
void found_under_faults(Site& site) {
  inject_faults(site, site.world().random(8s));
  (void)site.random_host().replace_volume();
  inject_faults(site, 10s);
  expect_all_data(site);
}

void lose_minority(Site& site) {
  for (int round = 0; round < 2 && settle(site); ++round) {
    const size_t size = site.hosts().size(), first = site.world().rng().below(size);
    for (size_t i = 0; i < size / 2; ++i) lose_data(site, *site.hosts()[(first + i) % size]);
    inject_faults(site, site.world().random(15s));
  }
  expect_all_data(site);
}

// The survivor is out of reach at first. Then the volumes turn up again.
void lose_majority(Site& site) {
  if (!settle(site)) return;
  std::vector<Volume> lost;
  for (size_t i = 1; i < site.hosts().size(); ++i) lost.push_back(site.hosts()[i]->replace_volume());
  site.hosts()[0]->partition = 1;
  site.apply_partitions();
  site.world().run_for(10s);
  expect_waiting(site, 1, "waiting for a quorum");
  for (size_t i = 1; i < site.hosts().size(); ++i) (void)site.hosts()[i]->replace_volume(std::move(lost[i - 1]));
  expect_all_data(site);
}

void lose_all_volumes(Site& site) {
  if (!settle(site)) return;
  for (const auto& host : site.hosts()) (void)host->replace_volume();
  expect_waiting(site, 0, "the backup holds");
}

void lose_all_logs(Site& site) {
  if (!settle(site)) return;
  for (const auto& host : site.hosts()) host->delete_log();
  expect_waiting(site, 0, "waiting for a quorum");
}

// Afterwards the first member, which may still be the only one in --initial-cluster, loses its volume.
void grow_from_one(Site& site) {
  if (!settle(site)) return;
  site.add_host("m1");
  site.add_host("m2");
  if (site.world().rng().one_in(2)) {
    site.hosts()[0]->kill();
    for (const auto& host : site.hosts()) host->config().initial_cluster = site.all_hosts();
  }
  inject_faults(site, site.world().random(20s));
  if (!settle(site)) return;
  (void)site.hosts()[0]->replace_volume();
  expect_all_data(site);
}

// The old volume returns before, while or after its successor joins.
void return_old_volume(Site& site) {
  if (!settle(site)) return;
  Host& host = site.random_host();
  Volume old = host.replace_volume();
  inject_faults(site, site.world().random(20s));
  (void)host.replace_volume(std::move(old));
  inject_faults(site, 5s);
  expect_all_data(site);
}

void start_twin(Site& site) {
  if (!settle(site)) return;
  Host& original = site.random_host();
  const base::NodeId id = original.volume().id;
  Host& twin = site.add_host(original.config().name);
  site.world().run_for(30s);
  if (!original.is_voter() || original.volume().id != id || twin.node() != nullptr) {
    return site.fail("a live member was replaced" + describe(site));
  }
  // Under faults either may replace the other, but exactly one must end up as the voter.
  inject_faults(site, 15s);
  const auto one_runs = [&] {
    return (original.is_voter() && twin.is_waiting()) || (twin.is_voter() && original.is_waiting());
  };
  site.world().run_for(20s);
  if (!site.world().run_while_not(kRecoveryMax, one_runs)) return site.fail("no twin has won" + describe(site));
  Host& winner = twin.is_voter() ? twin : original;
  const base::NodeId winner_id = winner.volume().id;
  site.world().run_for(15s);
  site.stop_writing();
  if (!winner.is_voter() || winner.volume().id != winner_id) return site.fail("the twins keep replacing each other");
  site.check_data(winner);
}

struct Scenario {
  const char* name;
  void (*run)(Site&);
};
constexpr std::array<Scenario, 8> kScenarios = {{{"founding under faults", found_under_faults},
                                                 {"a minority lost", lose_minority},
                                                 {"a majority lost", lose_majority},
                                                 {"all volumes lost", lose_all_volumes},
                                                 {"all logs lost", lose_all_logs},
                                                 {"from one to three", grow_from_one},
                                                 {"an old volume returns", return_old_volume},
                                                 {"two hosts with one name", start_twin}}};

}  // namespace

TEST_CASE("cluster: every automatic start ends in one cluster with all writes, or in members that wait") {
  const uint64_t only_seed = env_number("SEED", 0);
  base::log::set_level(only_seed != 0 && std::getenv("LOG") != nullptr ? base::log::Level::kInfo : base::log::Level::kPanic);
  const uint64_t first = only_seed != 0 ? only_seed : env_number("FROM", 1),
                 count = only_seed != 0 ? 1 : env_number("SEEDS", kAutoStartSeeds);
  for (uint64_t seed = first; seed < first + count; ++seed) {
    const Scenario& scenario = kScenarios[seed % kScenarios.size()];
    base::Rng rng(seed);
    const size_t founders = scenario.run == grow_from_one ? 1 : rng.one_in(4) ? 5 : 3;
    Site site(seed, founders, scenario.run == lose_all_volumes || rng.one_in(3));
    scenario.run(site);
    CHECK_MESSAGE(site.failure().empty(), "seed ", seed, ", ", std::string(scenario.name), ": ", site.failure());
  }
}

}  // namespace sim
