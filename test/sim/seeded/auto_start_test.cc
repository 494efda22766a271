// --initial-cluster-state auto, by seed (seeds.h).
#include <doctest/doctest.h>

#include <algorithm>
#include <array>
#include <functional>

#include "member/integrity/self_repair.h"
#include "member/replication/raft_driver.h"
#include "sim/harness/auto_start_hosts.h"
#include "sim/harness/repair.h"
#include "sim/harness/seeds.h"
#include "unit/sized.h"
#include "unit/start.h"

namespace sim {
namespace {

using namespace std::chrono_literals;

constexpr uint64_t kAutoStartSeeds = 80;
constexpr base::Duration kRecoveryMax = 180s;
constexpr base::Duration kClockErrorMax = 365 * 24h;

void end_partitions(Site& site) {
  for (const auto& host : site.hosts()) host->partition = 0;
  site.apply_partitions();
}

// Stops, kills, power cuts and partitions at random moments. One in three follows the one before at once.
void inject_faults(Site& site, base::Duration span) {
  World& world = site.world();
  for (const base::Instant end = world.now() + span; world.now() < end && site.failure().empty();) {
    world.run_for(world.random(world.rng().one_in(3) ? 50ms : 3s));
    Host& host = site.random_host();
    switch (world.rng().below(5)) {
      case 0:
        world.rng().one_in(2) ? host.kill() : host.terminate();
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
  switch (site.world().rng().below(4)) {
    case 0:
      return (void)host.replace_volume();
    case 1:
      return host.delete_log();
    case 2:
      return host.delete_data_dir();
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

// --- scenarios with an operator ---

bool expect(Site& site, const std::string& what, const std::function<bool()>& condition) {
  const auto is_over = [&] { return !site.failure().empty() || condition(); };
  if (!site.world().run_while_not(60s, is_over)) site.fail("expected " + what + describe(site));
  return site.failure().empty();
}

bool waits_for(const Host& host, std::string_view reason) {
  return host.is_waiting() && host.starter().reason().find(reason) != std::string::npos;
}

void hold_down(Host& host) {
  host.is_held = true;
  host.cut_power();
}

void release_all(Site& site) {
  for (const auto& host : site.hosts()) host->is_held = false;
  site.has_slow_answers = true;
}

bool write_more(Site& site) {
  return expect(site, "more writes", [&site, before = site.acknowledged()] { return site.acknowledged() >= before + 2; });
}

// The leader first. Empty: the run has failed.
std::vector<Host*> settled_hosts(Site& site) {
  if (!settle(site) || !expect(site, "a leader", [&site] { return site.leader() != nullptr; })) return {};
  std::vector<Host*> hosts;
  for (const auto& host : site.hosts()) hosts.insert(host.get() == site.leader() ? hosts.begin() : hosts.end(), host.get());
  return hosts;
}

// Only the leader and the volume that is rolled back have the last writes. The leader goes down once it has said so.
void roll_volume_back(Site& site) {
  const std::vector<Host*> hosts = settled_hosts(site);
  if (hosts.empty()) return;
  Host &leader = *hosts[0], &victim = *hosts[1], &lagging = *hosts[2];
  site.has_slow_answers = false;
  Volume earlier = victim.copy_volume();
  earlier.log_is_lost = true;
  if (!settle(site)) return;
  hold_down(lagging);
  if (!write_more(site)) return;
  if (site.leader() != &leader) return;  // Another leader cannot tell.
  (void)victim.replace_volume(std::move(earlier));
  io::MemDisk& disk = *victim.volume().disk;
  const bool is_full = site.world().rng().one_in(2);
  victim.start();
  if (is_full) disk.set_capacity(0);
  site.world().run_for(200ms);
  hold_down(leader);
  lagging.is_held = false;
  site.world().run_for(3s);
  disk.set_capacity(io::MemDisk::kDefaultCapacityBytes);
  site.world().run_for(2s);
  victim.cut_power();
  inject_faults(site, 8s);
  release_all(site);
  expect_all_data(site);
}

// The cluster is restored on the first host, once or twice. Then volumes from before the last restore come back.
void restore_and_return_old_volumes(Site& site) {
  if (!settle(site)) return;
  World& world = site.world();
  const auto& hosts = site.hosts();
  const Backup backup = site.save_backup(*hosts[0]);
  std::vector<Volume> old;
  const auto restore = [&] {
    old.clear();
    for (const auto& host : hosts) old.push_back(host->replace_volume());
    hosts[0]->restore(backup);
  };
  const bool is_twice = world.rng().one_in(2);
  if (is_twice) {
    restore();
    if (!settle(site)) return;
  }
  // The first host's old volume returns to a complete cluster; the others' return to a cluster of one.
  const bool first_returns = world.rng().one_in(3);
  for (size_t i = 1; i < hosts.size(); ++i) hosts[i]->is_held = !first_returns;
  restore();
  if (!(first_returns ? settle(site) : write_more(site))) return;
  const size_t begin = first_returns ? 0 : 1, end = first_returns ? 1 : hosts.size();
  const bool is_cut_off = !first_returns && world.rng().one_in(2);
  site.stop_writing();
  site.tolerates_old_members = is_cut_off;
  hosts[0]->partition = is_cut_off ? 1 : 0;
  for (size_t i = begin; i < end; ++i) (void)hosts[i]->replace_volume(std::move(old[i]));
  release_all(site);
  site.has_slow_answers = false;
  world.run_for(6s);
  end_partitions(site);
  const auto all_wait = [&] {
    return std::all_of(&hosts[begin], &hosts[end - 1] + 1,
                       [](const auto& host) { return waits_for(*host, "different histories"); });
  };
  if (!expect(site, "waiting volumes", all_wait)) return;
  site.tolerates_old_members = false;
  site.resume_writing();
  release_all(site);
  inject_faults(site, 10s);
  if (!expect(site, "waiting volumes after faults", all_wait)) return;
  for (size_t i = begin; i < end; ++i) (void)hosts[i]->replace_volume();  // The logged remedy.
  expect_all_data(site);
}

// The only founder loses its volume while a dead learner holds the slot, and is restarted out of reach.
void restart_founder_that_waits(Site& site) {
  site.add_host("m1");
  site.add_host("m2");
  if (!settle(site)) return;
  Host &founder = *site.hosts()[0], &witness = *site.hosts()[1], &learner = site.add_host("m3");
  if (!expect(site, "a learner", [&] { return learner.node() != nullptr; })) return;
  hold_down(learner);
  const base::NodeId old_self = founder.replace_volume().id;
  if (!expect(site, "a wait for the slot", [&] { return waits_for(founder, "--max-learners"); })) return;
  if (witness.node()->components().membership.find(old_self) == nullptr) return site.fail("a member was removed to no purpose");
  founder.partition = 1;
  site.apply_partitions();
  founder.cut_power();
  site.world().run_for(10s);
  release_all(site);
  inject_faults(site, 5s);
  expect_all_data(site);
}

// The operator forces the wrong member, follows each refusal, and later the lost volumes return.
void force_and_follow_refusals(Site& site) {
  const std::vector<Host*> hosts = settled_hosts(site);
  if (hosts.empty()) return;
  Host &best = *hosts[0], &lost = *hosts[1], &lagging = *hosts[2];
  site.has_slow_answers = false;
  hold_down(lagging);
  const std::string all = std::exchange(lagging.config().initial_cluster, lagging.config().name + "=" + lagging.url());
  if (!write_more(site)) return;
  if (lagging.force().find("a quorum") == std::string::npos) return site.fail("forced beside a quorum");
  site.stop_writing();
  hold_down(lost);
  if (lagging.force().find("longer log") == std::string::npos) return site.fail("forced beside a longer log");
  lagging.config().initial_cluster = all;
  if (const std::string refusal = best.force(); !refusal.empty()) return site.fail("the remedy failed: " + refusal);
  site.resume_writing();
  lost.start();
  lagging.start();
  site.world().run_for(200ms);
  release_all(site);
  best.cut_power();
  inject_faults(site, 10s);
  expect_all_data(site);
}

// One member finds damage while it serves, and later another one at its start. Neither needs the supervisor or a new id.
void damage_stores(Site& site) {
  for (const bool is_serving : {true, false}) {
    if (!settle(site)) return;
    Host& host = site.random_host();
    const base::NodeId id = host.volume().id;
    const uint64_t repairs = host.node()->components().repair.past().total;
    host.is_held = true;
    if (is_serving) {
      host.node()->components().repair.on_damage({base::Code::kDataLoss, "a row is missing"}, storage::Evidence::kWrongRow);
      const auto is_repaired = [&] { return host.is_voter() && host.node()->components().repair.past().total > repairs; };
      if (!expect(site, "a repair", is_repaired)) return;
    } else {
      host.cut_power();
      (void)damage_store(*host.volume().disk, host.config().member_dir(), site.world().rng());
    }
    release_all(site);
    inject_faults(site, 8s);
    if (settle(site) && host.volume().id != id) site.fail("a damaged store has cost a member its id");
  }
  expect_all_data(site);
}

// All members are restored from one backup, twice, and start under faults. Then a quorum of the first restore's volumes
// returns.
void restore_all_twice(Site& site) {
  if (!settle(site)) return;
  const auto& hosts = site.hosts();
  const Backup backup = site.save_backup(*hosts[0]);
  std::vector<Volume> other;
  for (int restores = 0; restores < 2; ++restores) {
    other.clear();
    for (const auto& host : hosts) other.push_back(host->replace_volume());
    site.restore_on_all(backup);
    site.random_host().is_held = site.world().rng().one_in(2);
    inject_faults(site, site.world().random(8s));
    release_all(site);
    if (!write_more(site) || !settle(site)) return;
    site.world().run_for(5s);
  }
  if (other[0].cluster_id == hosts[0]->volume().cluster_id) return site.fail("two restores have one cluster id");
  site.has_slow_answers = false;
  const auto swap_volumes = [&] {
    for (size_t i = 1; i < hosts.size(); ++i) other[i] = hosts[i]->replace_volume(std::move(other[i]));
  };
  swap_volumes();
  const auto is_in_doubt = [](const auto& host) { return waits_for(*host, "different histories"); };
  if (!expect(site, "waiting volumes", [&] { return std::all_of(hosts.begin() + 1, hosts.end(), is_in_doubt); })) return;
  swap_volumes();
  expect_all_data(site);
}

// A member waits for a repair, and the operator restores the cluster on another host instead.
void restore_beside_a_repair(Site& site) {
  if (!settle(site)) return;
  const auto& hosts = site.hosts();
  const Backup backup = site.save_backup(*hosts[0]);
  for (const auto& host : hosts) hold_down(*host);
  Host& damaged = *hosts[1];
  lose_current_file(*damaged.volume().disk, damaged.config().member_dir());
  lose_database_file(*damaged.volume().disk, damaged.config().member_dir());
  damaged.start();
  if (!expect(site, "a wait for a repair", [&] { return damaged.is_repairing(); })) return;
  hosts[0]->restore(backup);
  hosts[0]->is_held = false;
  if (!expect(site, "a waiting volume", [&] { return waits_for(damaged, "different histories"); })) return;
  for (size_t i = 1; i < hosts.size(); ++i) (void)hosts[i]->replace_volume();  // The logged remedy.
  release_all(site);
  expect_all_data(site);
}

// The only voter is forced. Its learner joins again without the supervisor.
void force_beside_a_learner(Site& site) {
  if (!settle(site)) return;
  Host& learner = site.add_host("m1");
  learner.config().initial_cluster = site.all_hosts();
  // A leader sends entries before it has saved them, and a forced start is refused beside a longer log.
  const auto follows = [&] {
    return learner.node() != nullptr && learner.node()->components().membership.members().size() == 2 &&
           !site.hosts()[0]->node()->components().driver.raft().has_unsaved();
  };
  if (!expect(site, "a learner", follows)) return;
  learner.is_held = true;
  site.has_slow_answers = false;
  if (const std::string refusal = site.hosts()[0]->force(); !refusal.empty()) return site.fail("not forced: " + refusal);
  expect_all_data(site);
}

// Some hosts are each restored as a cluster of one. They start together, except perhaps one that starts much later.
void restore_on_some_hosts(Site& site) {
  if (!settle(site) || !write_more(site)) return;
  const Backup backup = site.save_backup(*site.hosts()[0]);
  std::vector<Host*> restored;
  for (const auto& host : site.hosts()) {
    (void)host->replace_volume();
    if (restored.size() < 2 || site.world().rng().one_in(2)) restored.push_back(host.get());
  }
  site.restore_on_each(restored, backup);
  site.has_slow_answers = false;
  restored[site.world().rng().below(restored.size())]->is_held = site.world().rng().one_in(2);
  for (Host* host : restored) {
    if (!host->is_held) host->start();
  }
  if (!write_more(site)) return;
  release_all(site);
  site.has_slow_answers = false;
  expect_all_data(site);
}

// A host gets a copy of another member's volume instead of its own.
void clone_volume(Site& site) {
  if (!settle(site)) return;
  Volume clone = site.hosts()[0]->copy_volume();
  clone.log_is_lost = true;
  if (!settle(site)) return;
  site.has_slow_answers = false;
  (void)site.hosts()[1]->replace_volume(std::move(clone));
  site.hosts()[1]->config().wal_dir = site.hosts()[0]->config().wal_dir;
  expect_all_data(site);
}

// Made before the site of a run, because a site owns process-wide hooks.
const Backup& foreign_backup() {
  static const Backup kForeignBackup = [] {
    Site other(0, 1, false);
    REQUIRE((settle(other) && write_more(other)));
    other.stop_writing();
    return other.save_backup(*other.hosts()[0]);
  }();
  return kForeignBackup;
}

// A dead member's address goes to an unrelated restored cluster with the same token. The others carry on.
void reuse_address(Site& site) {
  if (!settle(site)) return;
  for (const auto& host : site.hosts()) hold_down(*host);
  Host& reused = site.random_host();
  const cluster::Config config = reused.config();
  reused.config().name = "stranger";
  reused.config().initial_cluster = "stranger=" + reused.url();
  Volume own = reused.become_stranger(foreign_backup());
  reused.start();
  if (!expect(site, "the other cluster", [&] { return reused.is_voter(); })) return;
  release_all(site);
  inject_faults(site, 10s);
  if (!write_more(site)) return;
  (void)reused.replace_volume(std::move(own));
  reused.config() = config;
  expect_all_data(site);
}

struct Scenario {
  const char* name;
  void (*run)(Site&);
  size_t founders = 0;  // 0: three or five
};
constexpr std::array<Scenario, 20> kScenarios = {{{"founding under faults", found_under_faults},
                                                  {"a minority lost", lose_minority},
                                                  {"a majority lost", lose_majority},
                                                  {"all volumes lost", lose_all_volumes},
                                                  {"all logs lost", lose_all_logs},
                                                  {"from one to three", grow_from_one, 1},
                                                  {"an old volume returns", return_old_volume},
                                                  {"two hosts with one name", start_twin},
                                                  {"a rollback", roll_volume_back, 3},
                                                  {"a restore", restore_and_return_old_volumes, 3},
                                                  {"a founder waits", restart_founder_that_waits, 1},
                                                  {"a forced start", force_and_follow_refusals, 3},
                                                  {"another restore", restore_and_return_old_volumes, 3},
                                                  {"damaged stores", damage_stores},
                                                  {"a restore of all members", restore_all_twice},
                                                  {"a restore beside a repair", restore_beside_a_repair, 3},
                                                  {"a forced start beside a learner", force_beside_a_learner, 1},
                                                  {"a restore on some hosts", restore_on_some_hosts},
                                                  {"a cloned volume", clone_volume, 3},
                                                  {"a reused address", reuse_address}}};

}  // namespace

TEST_CASE("cluster: every automatic start ends in one cluster with all writes, or in members that wait") {
  (void)foreign_backup();
  for (const uint64_t seed : chosen_seeds(sized(kScenarios.size(), kAutoStartSeeds))) {
    const Scenario& scenario = kScenarios[seed % kScenarios.size()];
    base::Rng rng(seed);
    const size_t founders = scenario.founders != 0 ? scenario.founders : rng.one_in(4) ? 5 : 3;
    Site site(seed, founders, scenario.run == lose_all_volumes || rng.one_in(3));
    if (rng.one_in(2)) {
      for (const auto& host : site.hosts()) host->clock_error = site.world().random(2 * kClockErrorMax) - kClockErrorMax;
    }
    // Go's tool has no `etcdutl restore`, whose clusters of one recognize each other.
    for (const auto& host : site.hosts()) host->has_go_etcdutl = scenario.run != restore_on_some_hosts && rng.one_in(2);
    scenario.run(site);
    CHECK_MESSAGE(site.failure().empty(), "seed ", seed, ", ", std::string(scenario.name), ": ", site.failure());
  }
}

TEST_CASE("forced start: the old leader is ignored before the removals are applied, also after a restart without the flag") {
  for (const bool is_restarted : {false, true}) {
    CAPTURE(is_restarted);
    Site site(/*seed=*/1, /*founders=*/3, /*has_backup=*/false);
    const std::vector<Host*> hosts = settled_hosts(site);
    REQUIRE(hosts.size() == 3);
    for (Host* host : hosts) hold_down(*host);
    Host& forced = *hosts[0];
    forced.config().force_new_cluster = true;
    if (is_restarted) {  // The first process ends when it has written the removals.
      REQUIRE(start_on(forced.config(), *forced.volume().disk).ok());
      forced.config().force_new_cluster = false;
    }
    bool is_ignored = false;
    forced.before_replay = [&] {
      member::RaftDriver& driver = forced.node()->components().driver;
      raft::Message heartbeat;
      heartbeat.type = raft::MessageType::kHeartbeat;
      heartbeat.from = hosts[1]->volume().id;
      heartbeat.to = forced.volume().id;
      heartbeat.term = driver.term() + 1;
      driver.on_messages({heartbeat});
      is_ignored = driver.term() < heartbeat.term;
    };
    forced.start();
    CHECK(write_more(site));
    CHECK(is_ignored);
    CHECK(site.failure() == "");
  }
}

}  // namespace sim
