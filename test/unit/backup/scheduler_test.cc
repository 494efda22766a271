// The backup of a running cluster, in virtual time: what is reported healthy can be restored, and damage is repaired.
#include "backup/live/scheduler.h"

#include <doctest/doctest.h>

#include <cstdlib>
#include <fstream>

#include "backup/prune.h"
#include "sim_cluster.h"
#include "temporary_folder.h"
#include "unit/sized.h"

using namespace std::chrono_literals;

namespace backup {
namespace {

struct SimWorld : SimTime {
  SimStorage storage;
  TemporaryFolder folder;

  // Each character of `keys` stands for one key.
  std::string write_keys(const std::string& name, std::string_view keys) const {
    std::ofstream file(folder.path + "/" + name);
    for (const char digit : keys) file << std::string(64, digit) << "\n";
    return folder.path + "/" + name;
  }
  // All that can hold keys and values.
  std::vector<std::string> sealed_files() {
    std::vector<std::string> names = storage.names("");
    std::erase_if(names, [](const std::string& name) { return name.ends_with(kProvenanceName); });
    return names;
  }
  uint32_t key_id_of(const std::string& name) {
    uint32_t id = 0;
    REQUIRE(Reader::peek(*storage.memory.open(name), name, &id).ok());
    return id;
  }
};

void check_healthy(SimCluster& cluster, size_t i) {
  CAPTURE(i);
  CHECK(cluster[i].error() == "");
  CHECK(cluster[i].scheduler->state()->behind_ms() == 0);
  CHECK(cluster[i].has_metric("etcd_server_backup_healthy 1"));
  CHECK(cluster.is_restorable(i));
}

void check_all_healthy(SimCluster& cluster) {
  for (size_t i = 0; i < cluster.members.size(); ++i) {
    if (cluster[i].scheduler != nullptr) check_healthy(cluster, i);
  }
}

void check_unhealthy(SimCluster& cluster, size_t i, const std::string& cause) {
  CAPTURE(i);
  CHECK_MESSAGE(cluster[i].error().find(cause) != std::string::npos, cluster[i].error());
  CHECK(cluster[i].scheduler->state()->behind_ms() > 0);
  CHECK(cluster[i].has_metric("etcd_server_backup_healthy 0"));
}

struct Sabotage {
  const char* name;
  bool is_repaired;  // by the cluster itself
  std::function<void(SimWorld&, base::Rng&)> apply;
};

std::string any_chunk(SimWorld& world, base::Rng& rng) {
  const std::vector<std::string> names = world.storage.names(".piece");
  return names[rng.below(names.size())];
}

std::string& newest_copy(SimWorld& world) { return world.storage.memory.files[world.storage.names(".base").back()]; }

void flip_a_bit(std::string& bytes, base::Rng& rng) { bytes[rng.below(bytes.size())] ^= 1; }

std::vector<Sabotage> sabotages() {
  using Rng = base::Rng;
  return {
      {"copy deleted", true, [](SimWorld& w, Rng&) { w.storage.memory.files.erase(w.storage.names(".base").back()); }},
      {"copy damaged", true, [](SimWorld& w, Rng& rng) { flip_a_bit(newest_copy(w), rng); }},
      {"copy truncated", true, [](SimWorld& w, Rng& rng) { newest_copy(w).resize(rng.below(newest_copy(w).size())); }},
      {"chunk deleted", true, [](SimWorld& w, Rng& rng) { w.storage.memory.files.erase(any_chunk(w, rng)); }},
      {"last chunk deleted", true, [](SimWorld& w, Rng&) { w.storage.memory.files.erase(w.storage.names(".piece").back()); }},
      {"chunk damaged", true, [](SimWorld& w, Rng& rng) { flip_a_bit(w.storage.memory.files[any_chunk(w, rng)], rng); }},
      {"chunk truncated", true,
       [](SimWorld& w, Rng& rng) { w.storage.memory.files[any_chunk(w, rng)].resize(rng.below(240)); }},
      {"chunk replaced", true, [](SimWorld& w, Rng& rng) { w.storage.memory.files[any_chunk(w, rng)] = newest_copy(w); }},
      {"everything deleted", true, [](SimWorld& w, Rng&) { w.storage.memory.files.clear(); }},
      {"key replaced", true, [](SimWorld& w, Rng&) { w.write_keys("key", "b"); }},
      {"key rotated", true, [](SimWorld& w, Rng&) { w.write_keys("key", "ba"); }},
      {"store read-only", false, [](SimWorld& w, Rng&) { w.storage.read_only = true; }},
      {"store unreachable", false, [](SimWorld& w, Rng&) { w.storage.unreachable = true; }},
  };
}

TEST_CASE("backup: the backlog of an outage comes from the WAL, or a new timeline starts if that has lost it") {
  SimWorld world;
  SimCluster cluster(world, world.storage, 3);
  cluster.start_all();
  cluster.run_with_load(5);
  world.storage.unreachable = true;
  for (int second = 0; second < 10; ++second) {
    for (int i = 0; i < 50; ++i) cluster.put();
    world.run(1s);
  }
  CHECK(cluster.drop_log_from_memory());
  size_t timelines = 1;
  SUBCASE("the same writer") {}
  SUBCASE("another writer") { cluster.elect(base::NodeId(2)); }
  SUBCASE("the WAL is purged") {
    cluster.purge_wal();
    timelines = 2;
  }
  world.storage.unreachable = false;
  cluster.run_with_load(20);
  world.run(30s);
  check_all_healthy(cluster);
  CHECK(world.storage.names(".base").size() == timelines);
}

TEST_CASE("backup: a long chunk holds no entries in memory while it is written") {
  SimWorld world;
  SimCluster cluster(world, world.storage, 1);
  cluster.start_all();
  world.run(5s);
  for (int i = 0; i < 100; ++i) cluster.put();
  const size_t chunks = world.storage.names(".piece").size();
  while (world.storage.names(".piece").size() == chunks) REQUIRE(world.loop.step());
  CHECK(cluster.drop_log_from_memory());  // The writer has not got the result yet.
  world.run(30s);
  check_all_healthy(cluster);
}

}  // namespace

// The shipped alert fires after 30 s of etcd_server_backup_healthy == 0. SEED=n repeats one run.
TEST_CASE("scheduler: two minutes after sabotage, the backup is restorable or the alert has fired") {
  const char* chosen = std::getenv("SEED");
  const uint64_t first = chosen != nullptr ? std::strtoull(chosen, nullptr, 10) : 1;
  const std::vector<Sabotage> all = sabotages();
  for (uint64_t seed = first; seed < first + (chosen != nullptr ? 1 : sized(1, 3) * all.size()); ++seed) {
    base::Rng rng(seed);
    const Sabotage& sabotage = all[seed % all.size()];
    const bool is_idle = rng.one_in(3), changes_leader = rng.one_in(2), leader_has_flag = !rng.one_in(4);
    const std::string name = sabotage.name;
    CAPTURE(seed);
    CAPTURE(name);
    SimWorld world;
    world.storage.has_versions = is_idle || rng.one_in(2);  // without versions, only scrubbing finds damage
    SimCluster cluster(world, world.storage, 3, seed);
    const std::string key_file = world.write_keys("key", "a");
    for (size_t i = leader_has_flag ? 0 : 1; i < 3; ++i) {
      cluster[i].key_file = key_file;
      cluster.start(i);
    }
    cluster.run_with_load(15 + static_cast<int>(rng.below(20)));
    world.run(2s);
    check_all_healthy(cluster);
    sabotage.apply(world, rng);
    if (changes_leader) cluster.elect(base::NodeId(3));
    int unhealthy_seconds = 0;
    for (int second = 0; second < 118; ++second) {
      is_idle ? world.run(1s) : cluster.run_with_load(1);
      unhealthy_seconds = cluster[1].error().empty() ? 0 : unhealthy_seconds + 1;
    }
    world.run(2s);
    CHECK((cluster.is_restorable(1) || unhealthy_seconds > 30));
    if (!sabotage.is_repaired) {
      world.storage.read_only = world.storage.unreachable = false;
      world.run(30s);
    }
    check_all_healthy(cluster);
  }
}

TEST_CASE("scheduler: a deleted full copy of an idle cluster is replaced within a minute") {
  SimWorld world;
  SimCluster cluster(world, world.storage, 1);
  cluster.start_all();
  world.run(100s);
  world.storage.memory.files.erase(world.storage.names(".base").back());
  world.run(kWriterAuditInterval + 5s);
  check_all_healthy(cluster);
  CHECK(cluster[0].has_metric("etcd_server_backup_failures_total 1"));
}

TEST_CASE("scheduler: an idle cluster makes a few requests a minute") {
  SimWorld world;
  SimCluster cluster(world, world.storage, 3);
  cluster.start_all();
  cluster.run_with_load(30);
  world.run(60s);
  world.storage.requests = 0;
  world.run(5min);
  CHECK(world.storage.requests <= 5 * 12);
  check_all_healthy(cluster);
}

TEST_CASE("scheduler: a busy cluster makes few requests beside those for each chunk") {
  SimWorld world;
  SimCluster cluster(world, world.storage, 3);
  cluster.start_all();
  cluster.run_with_load(130);
  world.storage.requests = 0;
  cluster.run_with_load(128);
  // A chunk is written, read back, audited by each member, merged and removed.
  CHECK(world.storage.requests <= 128 * (7 + 1));
}

TEST_CASE("scheduler: a member with another URL writes nothing there, and reports that") {
  SimWorld world;
  SimStorage elsewhere;
  SimCluster cluster(world, world.storage, 3);
  cluster[1].storage = cluster[2].storage = &elsewhere;
  cluster.start_all();
  cluster.run_with_load(5);
  world.run(2s);
  check_healthy(cluster, 0);
  CHECK(elsewhere.memory.files.empty());
  check_unhealthy(cluster, 1, "not at this member's --backup-url");
}

TEST_CASE("scheduler: a full copy that the writer cannot read back does not count") {
  SimWorld world;
  SimStorage mirror;
  SimCluster cluster(world, world.storage, 2);
  cluster[1].storage = &mirror;
  cluster.start_all();
  // The follower sees the writer's files, but its own do not reach the writer.
  while (world.storage.memory.files.empty()) world.loop.step();
  mirror.memory.files = world.storage.memory.files;
  world.run(5s);
  CHECK(mirror.names(".base").size() == 1);
  check_healthy(cluster, 0);
}

TEST_CASE("scheduler: a follower writes while the leader keeps no backup, and yields to a leader that does") {
  SimWorld world;
  SimCluster cluster(world, world.storage, 3);
  cluster.start(1);
  cluster.start(2);
  cluster.run_with_load(3);
  check_unhealthy(cluster, 2, "");
  cluster.run_with_load(12);
  world.run(2s);
  check_all_healthy(cluster);
  CHECK(cluster[1].has_metric("etcd_server_backup_writer 1"));
  CHECK(cluster[2].has_metric("etcd_server_backup_writer 0"));
  cluster.elect(base::NodeId(3));
  cluster.run_with_load(3);
  world.run(2s);
  check_all_healthy(cluster);
  CHECK(cluster[1].has_metric("etcd_server_backup_writer 0"));
  CHECK(cluster[2].has_metric("etcd_server_backup_writer 1"));
  CHECK(world.storage.names("heartbeat").size() == 1);  // one timeline
}

TEST_CASE("scheduler: nothing is written in clear text while any member has a key") {
  for (const size_t with_key : {size_t{0}, size_t{2}}) {
    CAPTURE(with_key);
    SimWorld world;
    SimCluster cluster(world, world.storage, 3);
    cluster[with_key].key_file = world.write_keys("key", "a");
    cluster.start_all();
    cluster.run_with_load(15);
    cluster.elect(base::NodeId(2));
    cluster.run_with_load(15);
    world.run(2s);
    check_healthy(cluster, with_key);
    check_unhealthy(cluster, 1, "no --backup-key-file");
    cluster.put();
    cluster.stop_all();
    for (const std::string& name : world.sealed_files()) CHECK_MESSAGE(world.key_id_of(name) != 0, name);
  }
}

TEST_CASE("scheduler: a member without a key does not write before a slow member has answered") {
  for (const bool has_key : {true, false}) {
    CAPTURE(has_key);
    SimWorld world;
    SimCluster cluster(world, world.storage, 2);
    if (has_key) cluster[1].key_file = world.write_keys("key", "a");
    cluster[1].is_slow = true;
    cluster.start_all();
    cluster.run_with_load(4);
    CHECK(world.storage.memory.files.empty());
    cluster[1].is_slow = false;
    cluster.run_with_load(30);
    world.run(2s);
    check_healthy(cluster, 1);
    for (const std::string& name : world.sealed_files()) CHECK_MESSAGE((world.key_id_of(name) != 0) == has_key, name);
  }
}

TEST_CASE("scheduler: a key that all members get at once gives one encrypted copy, and plain files are reported until gone") {
  for (const bool is_idle : {true, false}) {
    CAPTURE(is_idle);
    SimWorld world;
    SimCluster cluster(world, world.storage, 3);
    const auto check_reports = [&cluster](int folders) {
      check_all_healthy(cluster);
      for (const auto& member : cluster.members) CHECK(member->scheduler->state()->plain_folders_size() == folders);
    };
    cluster.start_all();
    cluster.run_with_load(10);
    world.run(60s);
    check_reports(0);
    cluster.stop_all();
    world.run(5s);
    REQUIRE(world.storage.names(".base").size() == 1);
    for (const auto& member : cluster.members) {
      member->key_file = world.write_keys("key", "a");
      member->running = true;
      member->scheduler.reset();
      member->registry = {};
    }
    cluster.start_all();
    is_idle ? world.run(10s) : cluster.run_with_load(10);
    CHECK(world.key_id_of(world.storage.names(".base").back()) != 0);
    world.run(120s);
    CHECK(world.storage.names(".base").size() == 2);
    check_reports(1);
    const std::string folder = cluster[0].scheduler->state()->plain_folders(0);
    std::erase_if(world.storage.memory.files, [&folder](const auto& file) { return file.first.starts_with(folder); });
    for (const std::string& name : world.sealed_files()) CHECK_MESSAGE(world.key_id_of(name) != 0, name);
    world.run(60s);
    check_reports(0);
  }
}

TEST_CASE("scheduler: a changed key file takes effect, and a broken one is reported") {
  SimWorld world;
  SimCluster cluster(world, world.storage, 1);
  cluster[0].key_file = world.write_keys("key", "a");
  cluster.start_all();
  cluster.run_with_load(3);
  const uint32_t new_key = Keys::read(world.write_keys("key", "ba"))->current().id;
  cluster.run_with_load(2);
  CHECK(world.key_id_of(world.storage.names(".piece").back()) == new_key);
  world.write_keys("key", "");
  cluster.run_with_load(7);
  CHECK(world.key_id_of(world.storage.names(".piece").back()) == new_key);
  check_unhealthy(cluster, 0, "contains no key");
  world.write_keys("key", "ba");
  world.run(11s);
  check_all_healthy(cluster);
  CHECK(world.storage.names(".base").size() == 1);
  CHECK(cluster[0].scheduler->state()->plain_folders().empty());
}

TEST_CASE("scheduler: a second cluster with the same id does not take over a live backup") {
  SimWorld world;
  SimCluster production(world, world.storage, 1), drill(world, world.storage, 1, 2);
  production.start_all();
  world.run(37s);
  drill.start_all();
  world.run(3min);
  check_all_healthy(production);
  check_unhealthy(drill, 0, "another cluster of the same id");
}

TEST_CASE("scheduler: a cluster reports a timeline on top of its own, and takes the backup back") {
  SimWorld world;
  SimStorage other;
  SimCluster production(world, world.storage, 1), drill(world, other, 1, 2);
  production.start_all();
  world.run(10s);
  drill.elect(base::NodeId(1));
  drill.start_all();
  for (int i = 0; i < 60; ++i) {
    production.put();
    drill.run_with_load(1);
    for (const auto& [name, bytes] : other.memory.files) world.storage.memory.files[name] = bytes;
  }
  check_unhealthy(production, 0, "another cluster of the same id");
  world.run(60s);
  check_all_healthy(production);
  // Its own timeline went on meanwhile.
  Archive archive(std::make_unique<SimConnection>(world.storage), Keys());
  CHECK(check(archive, *archive.cluster(""))->ranges.front().to.last == production.applied());
}

TEST_CASE("scheduler: a follower does not count the longer log from before a restore as its own backup") {
  SimWorld world;
  SimCluster original(world, world.storage, 1), restored(world, world.storage, 3, 2);
  original.start_all();
  original.run_with_load(30);
  original.stop_all();
  restored.mark_restored();
  restored.start_all();
  world.run(60s);
  check_all_healthy(restored);
  world.storage.read_only = true;
  restored.put();
  world.run(kBehindLimit + 5s);
  check_unhealthy(restored, 1, "recent writes are not in the backup");
}

TEST_CASE("scheduler: a restored cluster is not healthy before it has a backup of its own") {
  SimWorld world;
  SimCluster original(world, world.storage, 1), restored(world, world.storage, 3, 2);
  original.start_all();
  original.run_with_load(30);
  original.stop_all();
  restored.mark_restored();
  restored.start(1);
  world.run(1s);
  check_unhealthy(restored, 1, "no member has confirmed yet");
  world.run(60s);
  check_all_healthy(restored);
}

TEST_CASE("scheduler: a cluster that started over is behind its backup until the lost data is dismissed") {
  for (const int early_writes : {0, 100}) {  // the second overtakes the old revision before its timeline starts
    CAPTURE(early_writes);
    SimWorld world;
    SimCluster original(world, world.storage, 1), empty(world, world.storage, 3, 2);
    original.start_all();
    original.run_with_load(30);
    original.stop_all();
    for (int i = 0; i < early_writes; ++i) empty.put();
    empty.start_all();
    world.run(2s);
    CHECK(empty[0].scheduler->state()->rewound());
    CHECK_FALSE(empty[0].scheduler->state()->starting());
    empty.run_with_load(120);
    for (size_t i = 0; i < 3; ++i) {
      CHECK(empty[i].error().starts_with("the cluster is behind its backup"));
      CHECK(empty[i].has_metric("etcd_server_backup_rewound 1"));
      CHECK(empty[i].has_metric("etcd_server_backup_healthy 0"));
    }
    Archive archive(std::make_unique<SimConnection>(world.storage), Keys());
    CHECK(prune(archive, *archive.cluster(""), unix_ms(world.clock)).status().code() == base::Code::kFailedPrecondition);
    CHECK(archive.cluster("")->timelines.size() == 2);
    CHECK(dismiss_lost_timelines(archive, SimCluster::kId)->size() == 1);
    world.run(kBusyAuditInterval + 2s);
    check_all_healthy(empty);
    CHECK(prune(archive, *archive.cluster(""), unix_ms(world.clock)).ok());
    CHECK(archive.cluster("")->timelines.size() == 1);
    CHECK(world.storage.names(kDismissedMarker).empty());
  }
}

TEST_CASE("scheduler: every member reports the range that it found restorable") {
  SimWorld world;
  SimCluster cluster(world, world.storage, 3);
  const auto first = static_cast<int64_t>(cluster.applied().value());
  cluster.start_all();
  world.run(5s);
  cluster.run_with_load(20);
  world.run(20s);
  for (size_t i = 0; i < 3; ++i) {
    const browsepb::BackupState state = *cluster[i].scheduler->state();
    CHECK(state.restorable_from_revision() == first);
    CHECK(state.restorable_to_revision() == first + 20);
    CHECK(state.restorable_to_unix_ms() - state.restorable_from_unix_ms() > 20'000);
  }
  world.storage.unreachable = true;
  world.run(60s);
  CHECK(cluster[1].scheduler->state()->restorable_to_revision() == 0);
}

TEST_CASE("scheduler: a stop flushes the last write, also when no member leads") {
  for (const base::Duration running : {base::Duration(0), base::Duration(10s)}) {
    CAPTURE(running.count());
    SimWorld world;
    SimCluster cluster(world, world.storage, 3);
    cluster.start_all();
    world.run(running + 150ms);
    cluster.put();
    cluster.elect(base::kNoNode);
    cluster.stop_all();
    CHECK(cluster.is_restorable(0));
  }
}

TEST_CASE("scheduler: a member without a quorum neither extends the covered time nor reports healthy") {
  SimWorld world;
  SimCluster cluster(world, world.storage, 3);
  cluster.start_all();
  Archive archive(std::make_unique<SimConnection>(world.storage), Keys());
  const auto covered_ms = [&] { return check(archive, *archive.cluster(""))->covered_until_ms; };
  world.run(2min);
  const int64_t lost_quorum_ms = unix_ms(world.clock);
  CHECK(covered_ms() > lost_quorum_ms - to_ms(kAbandonedAfter));
  cluster.elect(base::kNoNode);
  world.run(2min);
  CHECK(covered_ms() <= lost_quorum_ms);
  check_unhealthy(cluster, 0, "has no leader");
}

}  // namespace backup
