// Repairs of a store from its database file or a peer, and what leads to them, in virtual time.
#include <doctest/doctest.h>

#include "datadir/markers.h"
#include "datadir/repair/past_repairs.h"
#include "datadir/repair/set_aside.h"
#include "datadir/repair/store_finding.h"
#include "io/tree.h"
#include "member/integrity/disk_liveness.h"
#include "member/integrity/self_repair.h"
#include "member/leases.h"
#include "member/replication/raft_driver.h"
#include "sim/harness/files.h"
#include "sim/harness/repair.h"
#include "sim/harness/three.h"
#include "storage/bolt/seal.h"
#include "unit/sized.h"

namespace sim {
namespace {

using namespace std::chrono_literals;

struct RepairGroup : Three {
  void put_keys(int count) {
    for (int i = 0; i < count; ++i) {
      etcdserverpb::PutRequest put;
      put.set_key("key" + std::to_string(++keys));
      put.set_value(put.key() + std::string(keys % 8 == 0 ? 2000 : 20, 'v'));  // The oracle needs unique values.
      REQUIRE(propose(wire::Op::kPut, put).empty());
    }
    cluster.world().run_for(1s);
  }
  static void lose_current_file(Machine& machine, bool keeps_database_file = false) {
    if (machine.up()) machine.kill();
    sim::lose_current_file(machine.disk(), machine.config().member_dir());
    if (!keeps_database_file) lose_database_file(machine.disk(), machine.config().member_dir());
  }
  void repair_and_start(Machine& machine) {
    REQUIRE(repair_if_damaged(cluster, machine).to_string() == base::Status().to_string());
    cluster.start(machine);
    REQUIRE(cluster.failure() == "");
  }
  void check_all_have_the_keys() {
    settle();
    for (const auto& machine : cluster.machines()) CHECK(machine->node().components().store.keys() == keys);
    CHECK(cluster.failure() == "");
  }
  size_t keys = 0;
};

std::string file_ending_in(Machine& machine, std::string_view suffix) {
  const std::vector<std::string> files = list_files(machine.disk(), machine.config().member_dir());
  const auto found = std::ranges::find_if(files, [suffix](const std::string& path) { return path.ends_with(suffix); });
  REQUIRE(found != files.end());
  return *found;
}

void rot_database_file(Machine& machine, std::string_view needle) {
  const std::string path = machine.config().paths().database();
  machine.disk().damage_for_test(path, io::read_file(machine.disk(), path, 1u << 30)->rfind(needle) + needle.size(), 1);
}

TEST_CASE("repair: a power cut at any step leaves a member that repairs itself and keeps its term and vote") {
  RepairGroup group;
  group.put_keys(8);
  Machine& damaged = group.follower();
  const raft::HardState before = damaged.node().components().driver.raft().hard_state();
  bool uses_own_file = false;
  SUBCASE("from a peer") {}
  SUBCASE("from its database file") { uses_own_file = true; }
  RepairGroup::lose_current_file(damaged, uses_own_file);
  const size_t own_keys = group.keys;
  group.put_keys(2);  // A peer's database is ahead of the log.
  const std::unique_ptr<io::MemDisk> original = damaged.disk().clone();
  bool was_cut = true;
  for (uint64_t step = 0; was_cut; step += sized(5, 1)) {
    CAPTURE(step);
    damaged.replace_disk(original->clone());
    damaged.disk().lose_power_after(step);
    try {
      (void)repair_if_damaged(group.cluster, damaged);
    } catch (const MemberStopped& stopped) {
      REQUIRE_MESSAGE(!stopped.broken, stopped.what());
    }
    was_cut = damaged.disk().lost_power();
    damaged.cut_power();
    group.repair_and_start(damaged);
    const raft::HardState after = damaged.node().components().driver.raft().hard_state();
    CHECK((after.term == before.term && after.vote == before.vote));
    if (!uses_own_file) CHECK(damaged.node().components().store.keys() == group.keys);
    if (uses_own_file) CHECK(damaged.node().components().store.keys() <= own_keys);
    CHECK(damaged.disk().stat(damaged.config().member_dir() + "/store.set-aside-1").ok());
    if (was_cut) damaged.kill();
  }
  group.check_all_have_the_keys();
}

TEST_CASE("repair: all members import their database files at once, and apply the entries that only their logs have") {
  RepairGroup group;
  group.put_keys(20);
  group.cluster.world().run_for(6s);
  group.put_keys(3);
  for (const auto& machine : group.cluster.machines()) RepairGroup::lose_current_file(*machine, /*keeps_database_file=*/true);
  for (const auto& machine : group.cluster.machines()) {
    group.repair_and_start(*machine);
    CHECK(machine->node().components().repair.past().recent.back().source == datadir::kExportSource);
  }
  group.check_all_have_the_keys();
}

TEST_CASE("repair: a database file that does not match its seal is not imported") {
  RepairGroup group;
  group.put_keys(8);
  group.cluster.world().run_for(6s);
  Machine& damaged = group.follower();
  RepairGroup::lose_current_file(damaged, /*keeps_database_file=*/true);
  rot_database_file(damaged, "key8vvv");
  group.repair_and_start(damaged);
  CHECK(damaged.node().components().repair.past().recent.back().source.starts_with("member "));
  group.check_all_have_the_keys();
}

TEST_CASE("repair: a member that has only its log left gets the rest from a peer, and keeps its id") {
  RepairGroup group;
  group.put_keys(120);
  Machine& machine = group.follower();
  const base::NodeId id = machine.id();
  machine.kill();
  const std::string wal_dir = machine.config().effective_wal_dir();
  REQUIRE(machine.disk().rename(wal_dir, "/log-volume").ok());
  machine.next_config().wal_dir = "/log-volume";
  REQUIRE(io::remove_tree(machine.disk(), machine.config().data_dir).ok());
  group.repair_and_start(machine);
  CHECK(machine.id() == id);
  group.check_all_have_the_keys();
}

TEST_CASE("repair: two members keep the writes that only they acknowledged, although the third lags behind their snapshots") {
  RepairGroup group;
  group.put_keys(3);
  Machine& lagging = group.follower();
  lagging.kill();
  group.put_keys(120);
  for (Machine* machine : group.others(lagging)) RepairGroup::lose_current_file(*machine);
  for (Machine* machine : group.others(lagging)) CHECK_FALSE(repair_if_damaged(group.cluster, *machine).ok());
  group.cluster.start(lagging);
  group.cluster.world().run_for(1s);
  for (Machine* machine : group.others(lagging)) {
    group.repair_and_start(*machine);
    CHECK(machine->node().components().store.keys() > 3);  // The repair has applied the older entries of its log.
  }
  group.check_all_have_the_keys();
}

TEST_CASE("repair: entries that were never committed give way to the fetched database") {
  RepairGroup group;
  group.put_keys(2);
  Machine& deposed = *group.cluster.leader();
  group.cut_off(deposed);
  etcdserverpb::PutRequest lost;
  lost.set_key("lost");
  for (int i = 0; i < 10; ++i) group.ask(deposed, wire::Op::kPut, lost, [](const Answer&) {});
  group.cluster.world().run_for(200ms);
  RepairGroup::lose_current_file(deposed);
  group.cluster.network().heal();
  group.settle();
  group.put_keys(2);
  group.repair_and_start(deposed);
  CHECK(deposed.node().requests().term().value() == group.cluster.leader()->node().requests().term().value());
  group.put_keys(1);
  group.check_all_have_the_keys();
}

TEST_CASE("repair: a member whose log is damaged too is not repaired") {
  RepairGroup group;
  group.put_keys(5);
  Machine& damaged = group.follower();
  RepairGroup::lose_current_file(damaged);
  damaged.disk().damage_for_test(file_ending_in(damaged, ".wal"), 300, 1);
  CHECK(repair_if_damaged(group.cluster, damaged).code() == base::Code::kDataLoss);
  CHECK(datadir::load_past_repairs(damaged.disk(), damaged.config().member_dir()).total == 0);
}

TEST_CASE("repair: the verdict on a diverged member outlasts a restart, until the store is replaced") {
  RepairGroup group;
  Machine& altered = group.follower();
  etcdserverpb::LeaseGrantRequest grant;
  grant.set_id(99);
  grant.set_ttl(1000);
  group.at(altered,
           [&grant](member::Node& node) { REQUIRE(node.components().leases.grant(grant.SerializeAsString()).status.ok()); });
  group.put_keys(1);
  REQUIRE(group.cluster.world().run_while_not(10s, [&] { return altered.node().components().divergence.has_diverged(); }));
  group.cluster.world().run_for(6s);  // The altered rows are committed.
  altered.cut_power();
  group.cluster.start(altered);
  CHECK_FALSE(altered.node().components().health.serving());
  // This start has not repaired the store, as when the log names no peer. Opening the member again would not either.
  bool restarts = false;
  group.at(altered, [&](member::Node& node) { node.components().repair.set_restart([&](const auto&) { restarts = true; }); });
  group.cluster.world().run_for(12s);
  CHECK_FALSE(restarts);
  altered.kill();
  group.repair_and_start(altered);
  CHECK(altered.node().components().health.serving());
  CHECK(altered.node().components().leases.lessor().size() == 0);
  group.check_all_have_the_keys();
}

TEST_CASE("scrub: it finds a damaged value that no client reads, and a damaged log") {
  RepairGroup group;
  Machine& machine = group.follower();
  machine.kill();
  machine.next_config().scrub_interval = 2s;
  machine.next_config().set_explicitly.insert("db-file-interval");  // Its database file would repair the value.
  group.bring_back();
  group.put_keys(20);
  group.cluster.world().run_for(5s);
  member::SelfRepair& repair = machine.node().components().repair;
  REQUIRE(machine.node().components().environment.metrics.scrub_read_bytes.value() > 0);
  REQUIRE(repair.store_damage() + repair.log_damage() == "");

  machine.disk().damage_for_test(file_ending_in(machine, ".wal"), 300, 1);
  CHECK(group.cluster.world().run_while_not(10s, [&] { return repair.past().total == 1; }));
  CHECK(repair.log_damage().empty());
  group.put_keys(1);
  group.check_all_have_the_keys();

  const std::string values = file_ending_in(machine, ".values");
  machine.disk().damage_for_test(values, 1000, 1);
  CHECK(group.cluster.world().run_while_not(10s, [&] { return repair.is_damage_confirmed(); }));
  CHECK(repair.store_damage().find(values) != std::string::npos);
}

// Each member scrubs its store, and notes when it would close for a repair.
struct ScrubbingGroup : RepairGroup {
  // Without the database file, only a peer can repair a value.
  explicit ScrubbingGroup(bool keeps_database_file = false) {
    for (const auto& machine : cluster.machines()) {
      machine->kill();
      machine->next_config().scrub_interval = 2s;
      if (!keeps_database_file) machine->next_config().set_explicitly.insert("db-file-interval");
    }
    bring_back();
    put_keys(20);
    cluster.world().run_for(6s);  // The stores commit.
    for (const auto& machine : cluster.machines()) {
      at(*machine, [this, one = machine.get()](member::Node& node) {
        node.components().repair.set_restart([this, one](const auto&) { closed.insert(one); });
      });
    }
  }
  // A second call undoes the first.
  static void flip_a_bit(Machine& machine) { machine.disk().damage_for_test(file_ending_in(machine, ".values"), 1000, 1); }
  static bool is_damaged(Machine& machine) { return !machine.node().components().repair.store_damage().empty(); }
  std::set<Machine*> closed;
};

TEST_CASE("repair: damaged members serve on and store nothing, until one of them can give a snapshot") {
  ScrubbingGroup group;
  for (const auto& machine : group.cluster.machines()) ScrubbingGroup::flip_a_bit(*machine);
  group.cluster.world().run_for(30s);
  CHECK(group.closed.empty());
  for (const auto& machine : group.cluster.machines()) {
    CHECK(ScrubbingGroup::is_damaged(*machine));
    CHECK(machine->node().components().health.serving());
    CHECK_FALSE(datadir::Markers(machine->disk(), machine->config().member_dir()).read().store.divergence.has_value());
  }
  group.put_keys(1);

  Machine& cured = group.follower();
  ScrubbingGroup::flip_a_bit(cured);
  group.cluster.world().run_for(15s);
  CHECK_FALSE(ScrubbingGroup::is_damaged(cured));
  CHECK(group.cluster.leader() == &cured);
  CHECK((group.closed.size() == 2 && !group.closed.contains(&cured)));
}

TEST_CASE("repair: all members write a damaged value again from their database files, and none closes") {
  ScrubbingGroup group(/*keeps_database_file=*/true);
  const auto repairs = [](Machine& machine) { return machine.node().components().repair.past().total; };
  std::map<Machine*, uint64_t> before;
  for (const auto& machine : group.cluster.machines()) {
    before[machine.get()] = repairs(*machine);
    ScrubbingGroup::flip_a_bit(*machine);
  }
  group.cluster.world().run_for(30s);
  for (const auto& [machine, count] : before) CHECK(repairs(*machine) == count + 1);
  CHECK(group.closed.empty());
  group.check_all_have_the_keys();
}

TEST_CASE("scrub: all members rewrite a damaged database file, and none rewrites a sound one that grows") {
  ScrubbingGroup group(/*keeps_database_file=*/true);
  for (int i = 0; i < 8; ++i) group.put_keys(2);
  for (const auto& machine : group.cluster.machines()) {
    REQUIRE(machine->node().components().repair.past().total == 0);
    rot_database_file(*machine, "key8vvv");
    REQUIRE_FALSE(storage::bolt::check_seal(machine->disk(), machine->config().paths().database()).ok());
  }
  group.cluster.world().run_for(10s);
  for (const auto& machine : group.cluster.machines()) {
    CHECK(storage::bolt::check_seal(machine->disk(), machine->config().paths().database()).ok());
    CHECK(machine->node().components().repair.past().total == 1);
  }
  CHECK(group.closed.empty());
}

TEST_CASE("repair: if the same value is damaged in the database file, a member closes only for a peer") {
  ScrubbingGroup group(/*keeps_database_file=*/true);
  for (const auto& machine : group.cluster.machines()) {
    rot_database_file(*machine, "key8vvv");
    ScrubbingGroup::flip_a_bit(*machine);
  }
  group.cluster.world().run_for(30s);
  CHECK(group.closed.empty());
  Machine& cured = group.follower();
  ScrubbingGroup::flip_a_bit(cured);
  group.cluster.world().run_for(15s);
  CHECK((group.closed.size() == 2 && !group.closed.contains(&cured)));
}

TEST_CASE("repair: a finding ends when the bytes are right again, on all members at once") {
  ScrubbingGroup group;
  for (const bool is_damaged : {true, false}) {
    for (const auto& machine : group.cluster.machines()) {
      group.at(*machine, [](member::Node& node) { node.components().repair.set_restart(nullptr); });
      ScrubbingGroup::flip_a_bit(*machine);
    }
    group.cluster.world().run_for(5s);
    for (const auto& machine : group.cluster.machines()) CHECK(ScrubbingGroup::is_damaged(*machine) == is_damaged);
  }
  group.check_all_have_the_keys();
}

TEST_CASE("repair: a member does not close for a repair on a full disk, or for an error that a second read does not meet") {
  ScrubbingGroup group;
  Machine& machine = group.follower();
  group.at(machine, [](member::Node& node) {
    node.components().repair.on_damage({base::Code::kDataLoss, "a bad checksum"}, storage::Evidence::kFailedRead);
  });
  group.cluster.world().run_for(3s);
  CHECK_FALSE(ScrubbingGroup::is_damaged(machine));
  machine.disk().set_capacity(0);
  group.cluster.world().run_for(3s);
  ScrubbingGroup::flip_a_bit(machine);
  group.cluster.world().run_for(10s);
  CHECK(ScrubbingGroup::is_damaged(machine));
  CHECK(group.closed.empty());
  machine.disk().set_capacity(io::MemDisk::kDefaultCapacityBytes);
  CHECK(group.cluster.world().run_while_not(5s, [&] { return group.closed.contains(&machine); }));
}

TEST_CASE("full disk: a snapshot that cannot be saved is saved once the disk has room") {
  RepairGroup group;
  group.put_keys(3);
  group.cluster.world().run_for(6s);
  Machine& machine = group.follower();
  const base::Index applied = machine.node().components().driver.applied();
  machine.disk().set_capacity(0);
  group.at(machine, [applied](member::Node& node) { node.components().driver.force_snapshot(applied); });
  group.cluster.world().run_for(5s);
  REQUIRE(machine.up());
  machine.disk().set_capacity(io::MemDisk::kDefaultCapacityBytes);
  group.cluster.world().run_for(2s);
  CHECK(storage::SnapDir(machine.disk(), machine.config().snap_dir()).load_newest()->value().index == applied);
  machine.cut_power();
  group.bring_back();
  group.check_all_have_the_keys();
}

TEST_CASE("repair: a verdict that cannot be written holds in memory, and is written once the disk has room") {
  RepairGroup group;
  group.put_keys(3);
  Machine& machine = group.follower();
  group.cluster.world().run_for(5s);
  const auto is_marked = [&] {
    return datadir::Markers(machine.disk(), machine.config().member_dir()).read().store.divergence.has_value();
  };
  bool restarts = false;
  group.at(machine, [&](member::Node& node) {
    node.components().repair.set_restart([&restarts](const datadir::StoreFinding& cause) { restarts = cause.is_divergence; });
    machine.disk().set_capacity(0);
    node.components().repair.on_diverged(base::Index(7));
  });
  group.cluster.world().run_for(6s);
  CHECK_FALSE(is_marked());
  CHECK(restarts);
  machine.disk().set_capacity(io::MemDisk::kDefaultCapacityBytes);
  REQUIRE(group.cluster.world().run_while_not(3s, is_marked));
  machine.cut_power();
  group.repair_and_start(machine);
  CHECK(machine.node().components().repair.past().recent.back().cause == datadir::divergence_cause(base::Index(7)));
  group.check_all_have_the_keys();
}

TEST_CASE("liveness: a disk counts as stalled after 20 seconds, with or without writes, and until it recovers") {
  for (const bool writes : {true, false}) {
    CAPTURE(writes);
    RepairGroup group;
    group.cluster.world().run_for(5s);
    Machine& machine = group.follower();
    const auto is_live = [&] {
      bool live = false;
      group.at(machine, [&live](member::Node& node) { live = node.components().disk_liveness.check().ok(); });
      return live;
    };
    machine.disk_worker().stall(30s);
    if (writes) group.put_keys(1);
    if (!writes) CHECK(is_live());
    group.cluster.world().run_for(17s);
    CHECK(is_live());
    group.cluster.world().run_for(4s);
    CHECK_FALSE(is_live());
    group.cluster.world().run_for(12s);
    CHECK(is_live());
  }
}

TEST_CASE("repair: set-aside copies are bounded, and the newest stay") {
  io::MemDisk disk;
  for (int i = 1; i <= 11; ++i) {
    REQUIRE(io::make_dirs(disk, "/member/store").ok());
    CHECK(datadir::set_aside(disk, "/member/store").value() == "/member/store.set-aside-" + std::to_string(i));
    datadir::prune_set_aside(disk, "/member/store");
  }
  CHECK(disk.list("/member").value() == std::vector<std::string>{"store.set-aside-10", "store.set-aside-11"});
}

TEST_CASE("repair: the first store that had diverged outlasts later repairs") {
  io::MemDisk disk;
  for (int i = 1; i <= 6; ++i) {
    REQUIRE(io::make_dirs(disk, "/member/store").ok());
    if (i > 1) REQUIRE(io::write_file_durably(disk, "/member/store/DIFFERS", "diverged 21\n").ok());
    REQUIRE(datadir::set_aside(disk, "/member/store").ok());
    datadir::prune_set_aside(disk, "/member/store");
  }
  CHECK(disk.list("/member").value() ==
        std::vector<std::string>{"store.set-aside-2", "store.set-aside-5", "store.set-aside-6"});
}

TEST_CASE("repair: the back-off doubles, is bounded, and ends after an hour") {
  constexpr int64_t kNowMs = 1'700'000'000'000;
  datadir::PastRepairs history;
  CHECK((history.backoff(kNowMs) == 0s));
  CHECK((history.backoff(kNowMs, {.cost = 1s, .local_faults = 2}) == 4s));
  CHECK((history.backoff(kNowMs, {.cost = 1s, .local_faults = 99}) == 32s));
  for (const base::Duration expected : {10s, 20s, 40s, 80s, 160s, 320s, 320s}) {
    history.add({kNowMs, 10'000, "cause", "source"});
    CHECK((history.backoff(kNowMs) == expected));
  }
  CHECK((history.backoff(kNowMs + 300'000) == 20s));
  CHECK((history.backoff(kNowMs - 300'000) == 320s));
  history.add({kNowMs, 100'000, "cause", "source"});
  CHECK((history.backoff(kNowMs) == datadir::kRepairBackoffMax));
  CHECK((history.backoff(kNowMs + 3'600'000) == 0s));
}

}  // namespace
}  // namespace sim
