// Blocks that give I/O errors, and blocks that go bad while the page cache holds them.
#include <doctest/doctest.h>

#include "datadir/data_dir.h"
#include "datadir/repair/damaged_values.h"
#include "datadir/repair/past_repairs.h"
#include "datadir/repair/recent_writes.h"
#include "io/page_cache.h"
#include "member/integrity/self_repair.h"
#include "member/maintenance/index_keeper.h"
#include "sim/harness/files.h"
#include "sim/harness/repair.h"
#include "sim/harness/three.h"
#include "storage/bolt/reader.h"
#include "unit/sized.h"

namespace sim {
namespace {

using namespace std::chrono_literals;
using BlockFault = io::MemDisk::BlockFault;

struct SmallFiles {
  SmallFiles() {
    datadir::set_wal_segment_bytes_for_test(1u << 16);
    member::set_index_options_for_test({20, 5, 3});
  }
  ~SmallFiles() {
    datadir::set_wal_segment_bytes_for_test(storage::kWalSegmentBytes);
    member::set_index_options_for_test({});
  }
};

// Each member has a table, recent writes, a value file, a saved index, .snap files and two segments, and scrubs them.
struct Devices : SmallFiles, Three {
  explicit Devices(size_t members) : Three(7, members) {
    put_keys(48);
    for (const auto& machine : cluster.machines()) {
      machine->kill();
      machine->next_config().scrub_interval = 4s;
      machine->next_config().snapshot_count = 30;
    }
    bring_back();
    put_keys(24);
  }
  void put_keys(int count) {
    for (int i = 0; i < count; ++i) {
      etcdserverpb::PutRequest put;
      put.set_key("key" + std::to_string(++keys));
      put.set_value("<" + put.key() + ">" + std::string(keys % 8 == 0 ? 2000 : 900, 'v'));
      REQUIRE(propose(wire::Op::kPut, put).empty());
    }
    cluster.world().run_for(6s);  // The stores commit.
  }
  Machine& victim() { return cluster.machines().size() == 1 ? cluster.machine(0) : follower(); }
  static std::vector<std::string> files_of(Machine& machine) { return list_files(machine.disk(), machine.config().data_dir); }
  static std::string file_with(Machine& machine, std::string_view part) {
    const std::vector<std::string> files = files_of(machine);
    const auto found =
        std::ranges::find_if(files, [&](const std::string& path) { return path.find(part) != std::string::npos; });
    REQUIRE_MESSAGE(found != files.end(), part);
    return *found;
  }
  static void make_unreadable(Machine& machine, const std::string& path, uint64_t offset) {
    machine.has_bad_block = true;
    machine.disk().spoil_block_for_test(path, offset, BlockFault::kUnreadable);
    machine.disk().drop_cache_for_test();
  }
  static datadir::PastRepairs repairs_of(Machine& machine) {
    return datadir::load_past_repairs(machine.disk(), machine.config().member_dir());
  }
  static member::SelfRepair& self_repair(Machine& machine) { return machine.node().components().repair; }
  bool has_all_data(Machine& machine) const {
    const member::Components& parts = machine.node().components();
    return parts.store.keys() == keys && datadir::check_all_rows(parts.backend.engine()).ok();
  }
  // Without repairs, and without what the cache has held.
  void check_all_survive_a_power_cut() {
    for (const auto& machine : cluster.machines()) {
      machine->cut_power();
      machine->has_bad_block = false;
    }
    bring_back();
    put_keys(8);
    for (const auto& machine : cluster.machines()) CHECK(has_all_data(*machine));
    CHECK(cluster.failure() == "");
  }

  size_t keys = 0;
};

enum class BlockEnd : uint8_t { kRefuses, kServesTheRest, kServesAll };

BlockEnd start_on_bad_block(size_t members, const std::string& path, uint64_t offset, bool is_unreadable) {
  Devices group(members);
  Machine& machine = group.victim();
  machine.kill();
  machine.has_bad_block = true;
  const uint64_t end = std::min<uint64_t>(offset + io::kFileBlockBytes, machine.disk().stat(path)->size_bytes);
  if (is_unreadable) Devices::make_unreadable(machine, path, offset);
  for (uint64_t at = offset; !is_unreadable && at < end; ++at) machine.disk().damage_for_test(path, at, 0x55);
  if (!start_with_repairs(group.cluster, machine).ok()) return BlockEnd::kRefuses;
  group.settle();
  group.put_keys(8);
  // Repairs of a running member wait for an I/O error to last.
  for (int i = 0; i < 5 && !group.has_all_data(machine); ++i) group.cluster.world().run_for(5s);
  CHECK(group.cluster.failure() == "");
  CHECK(machine.node().components().store.keys() == group.keys);
  return group.has_all_data(machine) ? BlockEnd::kServesAll : BlockEnd::kServesTheRest;
}

TEST_CASE("bad device: an unreadable block of any file ends as well as a block of wrong bytes") {
  for (const size_t members : {1, 3}) {
    std::vector<std::pair<std::string, uint64_t>> blocks;
    {
      Devices group(members);
      Machine& machine = group.victim();
      machine.kill();
      for (const char* kind : {".ldb", ".recent", ".values", "MANIFEST", "CURRENT", "/index-", ".wal", ".snap", "LINEAGE"}) {
        (void)Devices::file_with(machine, kind);
      }
      for (const std::string& path : Devices::files_of(machine)) {
        const auto database = storage::bolt::Reader::open(machine.disk(), path);  // Nothing reads the hole at its end.
        const uint64_t bytes = database.ok() ? (*database)->size_bytes() : machine.disk().stat(path)->size_bytes;
        const uint64_t count = (bytes + io::kFileBlockBytes - 1) / io::kFileBlockBytes;
        for (uint64_t block = 0; block < count; ++block) {
          const bool is_sample = block + 1 == count || (members == 1 && block % 8 == 1);
          if (is_sample || sized(0, 1) == 1) blocks.emplace_back(path, block * io::kFileBlockBytes);
        }
      }
    }
    for (const auto& [path, offset] : blocks) {
      INFO(members, " members, ", path, " at ", offset);
      const BlockEnd unreadable = start_on_bad_block(members, path, offset, true);
      if (unreadable != BlockEnd::kServesAll) CHECK(unreadable >= start_on_bad_block(members, path, offset, false));
    }
  }
}

TEST_CASE("bad device: a table block that only the opening reads is repaired from a peer, or from member/snap/db") {
  for (const size_t members : {1, 3}) {
    Devices group(members);
    Machine& machine = group.victim();
    machine.kill();
    for (const std::string& path : list_index_files(machine.disk(), machine.config().member_dir())) {
      REQUIRE(machine.disk().unlink(path).ok());
    }
    Devices::make_unreadable(machine, Devices::file_with(machine, ".ldb"), 5 * io::kFileBlockBytes);
    REQUIRE(datadir::survey(machine.config(), machine.disk(), base::RealClock(), nullptr).store.error.ok());
    CHECK(start_with_repairs(group.cluster, machine).ok());
    CHECK(Devices::repairs_of(machine).total == 1);
    group.check_all_survive_a_power_cut();
  }
}

TEST_CASE("bad device: recent writes are taken back only from the unreadable block on, and a copy stays") {
  Devices group(1);
  Machine& machine = group.victim();
  const base::Index before = machine.node().requests().applied_index();
  group.put_keys(24);
  machine.kill();
  const std::string path = Devices::file_with(machine, ".recent");
  const uint64_t bytes = machine.disk().stat(path)->size_bytes;
  Devices::make_unreadable(machine, path, bytes - 1);
  CHECK(datadir::take_back_recent_writes(machine.config(), machine.disk())->applied >= before);
  CHECK(machine.disk().stat(Devices::file_with(machine, "recent.set-aside-1"))->size_bytes == bytes);
  REQUIRE(start_with_repairs(group.cluster, machine).ok());
  group.check_all_survive_a_power_cut();
}

TEST_CASE("bad device: a write that fails during a start costs no store") {
  Devices group(3);
  Machine& machine = group.victim();
  machine.kill();
  const std::unique_ptr<io::MemDisk> original = machine.disk().clone();
  int refusals = 0;
  for (uint64_t step = 0; step < 10; ++step) {
    machine.replace_disk(original->clone());
    machine.disk().fail_sync_after(step);
    start_with_repairs(group.cluster, machine).ok() ? machine.kill() : void(++refusals);
    CHECK(Devices::repairs_of(machine).total == 0);
  }
  CHECK(refusals > 0);
}

TEST_CASE(
    "bad device: all members write an unreadable value again from their database files, but only once the error has lasted") {
  for (const size_t members : {1, 3}) {
    for (const bool lasts : {false, true}) {
      Devices group(members);
      for (const auto& machine : group.cluster.machines()) {
        Devices::make_unreadable(*machine, Devices::file_with(*machine, ".values"), io::kFileBlockBytes);
      }
      group.cluster.world().run_for(lasts ? 30s : 14s);
      for (const auto& machine : group.cluster.machines()) {
        CHECK(Devices::self_repair(*machine).store_damage().empty() == lasts);
        CHECK(Devices::repairs_of(*machine).total == (lasts ? 1 : 0));
        if (!lasts) machine->disk().end_read_errors_for_test();
      }
      group.check_all_survive_a_power_cut();
    }
  }
}

TEST_CASE("bad device: the scrub finds what the cache hides, and all members repair it at once") {
  for (const BlockFault fault : {BlockFault::kWrongByte, BlockFault::kUnreadable}) {
    for (const char* kind : {".ldb", ".recent", ".values", "MANIFEST", "CURRENT", "/index-", ".wal", ".snap", "snap/db"}) {
      const size_t members = kind == std::string_view(".ldb") ? 3 : sized(1, 3);
      INFO(std::string(kind), fault == BlockFault::kWrongByte ? " has a wrong byte" : " is unreadable");
      Devices group(members);
      std::set<Machine*> closed;
      std::vector<std::string> paths;
      for (const auto& machine : group.cluster.machines()) {
        const auto close = [&closed, one = machine.get()](const auto&) { closed.insert(one); };
        group.at(*machine, [&](member::Node& node) { node.components().repair.set_restart(close); });
        machine->disk().spoil_block_for_test(paths.emplace_back(Devices::file_with(*machine, kind)), 10, fault);
      }
      group.cluster.world().run_for(35s);
      const bool is_in_store = paths.front().find("/store/") != std::string::npos;
      REQUIRE(closed.size() == (is_in_store ? members : 0));
      for (Machine* machine : closed) machine->kill();
      for (Machine* machine : closed) REQUIRE(start_with_repairs(group.cluster, *machine, "a hidden bad block").ok());
      for (const auto& machine : group.cluster.machines()) {
        CHECK(Devices::repairs_of(*machine).total == 1);
        CHECK(Devices::self_repair(*machine).store_damage() + Devices::self_repair(*machine).log_damage() == "");
        CHECK(io::check_device_matches_cache(machine->disk(), paths[machine->number()], 0, UINT64_MAX).to_string() == "OK");
      }
      group.check_all_survive_a_power_cut();
    }
  }
}

TEST_CASE("bad device: a hidden bad block leads to no repair if its error passes, or without self-repair") {
  for (const bool passes : {true, false}) {
    Devices group(1);
    Machine& machine = group.victim();
    machine.kill();
    machine.next_config().self_repair = passes;
    group.bring_back();
    group.at(machine, [](member::Node& node) { node.components().repair.set_restart([](const auto&) { FAIL("it closes"); }); });
    const std::string table = Devices::file_with(machine, ".ldb");
    machine.disk().spoil_block_for_test(table, 10, passes ? BlockFault::kUnreadable : BlockFault::kWrongByte);
    group.cluster.world().run_for(12s);
    CHECK(Devices::self_repair(machine).store_damage().find(table) != std::string::npos);
    CHECK(group.has_all_data(machine));
    // If the cache drops the right copy, the finding stays.
    passes ? machine.disk().end_read_errors_for_test() : machine.disk().drop_cache_for_test();
    for (int i = 0; i < 100; ++i) {
      group.cluster.world().run_for(100ms);
      if (!passes) REQUIRE_FALSE(Devices::self_repair(machine).store_damage().empty());
    }
    CHECK(Devices::self_repair(machine).store_damage().empty() == passes);
    CHECK(Devices::repairs_of(machine).total == 0);
  }
}

}  // namespace
}  // namespace sim
