// Damage in a stopped member's log, and whether its store makes up for it (src/datadir/repair/log_repair.h).
#include <doctest/doctest.h>

#include <atomic>

#include "datadir/data_dir.h"
#include "datadir/repair/log_repair.h"
#include "datadir/repair/past_repairs.h"
#include "datadir/small_files.h"
#include "io/disk_wrappers.h"
#include "io/tree.h"
#include "member/integrity/self_repair.h"
#include "member/replication/raft_driver.h"
#include "sim/harness/files.h"
#include "sim/harness/repair.h"
#include "sim/harness/three.h"
#include "unit/start.h"

namespace sim {
namespace {

using namespace std::chrono_literals;

// Reading a whole segment of the usual size would take most of the time.
struct SmallSegments {
  SmallSegments() { datadir::set_wal_segment_bytes_for_test(1u << 16); }
  ~SmallSegments() { datadir::set_wal_segment_bytes_for_test(storage::kWalSegmentBytes); }
};

struct BadBlocks : SmallSegments, Three {
  explicit BadBlocks(size_t members) : Three(7, members) {
    for (const char* value : {"early", "second", "last applied"}) put(value);
    cluster.world().run_for(10s);  // The stores commit.
  }
  void put(const std::string& value) {
    etcdserverpb::PutRequest request;
    request.set_key("key");
    request.set_value("<" + value + ">");
    REQUIRE(propose(wire::Op::kPut, request).empty());
  }
  static std::string segment_of(Machine& machine) {
    const std::string dir = machine.config().effective_wal_dir();
    return io::join(dir, storage::wal::segment_name(storage::Wal::segments(machine.disk(), dir)->back()));
  }
  static std::string bytes_of(Machine& machine) { return *io::read_file(machine.disk(), segment_of(machine), 1u << 30); }
  static void damage(Machine& machine, const std::string& value) {
    machine.disk().damage_for_test(segment_of(machine), bytes_of(machine).find("<" + value + ">"), 1);
  }
  static uint64_t repairs_of(Machine& machine) {
    return datadir::load_past_repairs(machine.disk(), machine.config().member_dir()).total;
  }
  void check_that_all_serve() {
    const int64_t revision = revision_before;
    bring_back();
    put("afterwards");
    settle();
    for (const auto& machine : cluster.machines()) CHECK(machine->node().components().store.current_revision() == revision + 1);
    CHECK(cluster.failure() == "");
  }
  void kill_all() {
    revision_before = cluster.leader()->node().components().store.current_revision();
    for (const auto& machine : cluster.machines()) machine->kill();
  }

  int64_t revision_before = 0;
};

TEST_CASE("bad block: all members start on logs whose damage their stores have passed") {
  for (const size_t members : {1, 3}) {
    BadBlocks group(members);
    const char* damaged = "early";
    SUBCASE("long ago") {}
    SUBCASE("with the last entry that they have applied") { damaged = "last applied"; }
    group.put("only in the log");
    group.settle();
    group.kill_all();
    for (const auto& machine : group.cluster.machines()) {
      BadBlocks::damage(*machine, damaged);
      REQUIRE(repair_if_damaged(group.cluster, *machine).ok());
      CHECK(BadBlocks::repairs_of(*machine) == 1);
    }
    group.check_that_all_serve();
  }
}

TEST_CASE("bad block: a log that may have lost an entry or a vote is not repaired") {
  BadBlocks group(1);
  Machine& machine = group.cluster.machine(0);
  SUBCASE("the store has not applied the damaged entry") {
    for (const char* value : {"only in the log", "later"}) group.put(value);
    group.kill_all();
    BadBlocks::damage(machine, "only in the log");
  }
  SUBCASE("no hard state follows the damage") {
    group.kill_all();
    {
      const auto log = storage::Wal::open_newest(machine.disk(), machine.config().effective_wal_dir(),
                                                 datadir::wal_options(machine.config()));
      storage::WalEntry entry = log->second.entries.back();
      entry.index = entry.index + 1;
      storage::WalBatch batch;
      const storage::HardState state{entry.term + 1, base::NodeId(0x3e3e3e3e3e3e3e), log->second.state.commit};
      log->first->encode({}, state, &batch);
      REQUIRE(log->first->write(batch).ok());
      log->first->encode({&entry, 1}, {}, &batch);
      REQUIRE(log->first->write(batch).ok());
    }
    std::string vote;
    storage::encode_hard_state({{}, base::NodeId(0x3e3e3e3e3e3e3e), {}}, vote);
    machine.disk().damage_for_test(BadBlocks::segment_of(machine), BadBlocks::bytes_of(machine).rfind(vote.substr(3, 5)), 1);
  }
  SUBCASE("the log ends before the store") {
    const std::string older = BadBlocks::bytes_of(machine);
    group.put("later");
    group.cluster.world().run_for(10s);
    group.kill_all();
    REQUIRE(io::write_file_durably(machine.disk(), BadBlocks::segment_of(machine), older).ok());
    BadBlocks::damage(machine, "early");
  }
  const std::string before = BadBlocks::bytes_of(machine);
  CHECK(repair_if_damaged(group.cluster, machine).code() == base::Code::kDataLoss);
  CHECK((BadBlocks::bytes_of(machine) == before));
  CHECK(BadBlocks::repairs_of(machine) == 0);
}

TEST_CASE("bad block: members without a database file that no peer can repair serve on, also if their logs are whole") {
  for (const size_t members : {1, 3}) {
    BadBlocks group(members);
    group.kill_all();
    for (const auto& machine : group.cluster.machines()) machine->next_config().set_explicitly.insert("db-file-interval");
    group.bring_back();
    for (const auto& from : group.cluster.machines()) {
      for (const auto& to : group.cluster.machines()) group.cluster.network().cut(from->id(), to->id());
    }
    size_t closed = 0;
    for (const auto& machine : group.cluster.machines()) {
      group.at(*machine, [&closed](member::Node& node) {
        node.components().repair.set_restart([&closed](const auto&) { ++closed; });
        node.components().repair.on_damage({base::Code::kDataLoss, "a row is missing"}, storage::Evidence::kWrongRow);
      });
    }
    group.cluster.world().run_for(60s);
    CHECK(closed == 0);
  }
}

TEST_CASE("bad block: a power cut at any step of the repair of a log is harmless") {
  bool is_interrupted = true;
  for (uint64_t step = 0; is_interrupted; ++step) {
    CAPTURE(step);
    BadBlocks group(1);
    Machine& machine = group.cluster.machine(0);
    group.put("only in the log");
    group.kill_all();
    BadBlocks::damage(machine, "early");
    const datadir::Survey found = datadir::survey(machine.config(), machine.disk(), base::RealClock(), nullptr);
    machine.disk().lose_power_after(step);
    (void)datadir::repair_log(machine.config(), machine.disk(), base::RealClock(), found, nullptr);
    is_interrupted = machine.disk().lost_power();
    base::Rng rng(step);
    machine.disk().power_cut(rng);
    REQUIRE(repair_if_damaged(group.cluster, machine).ok());
    group.check_that_all_serve();
  }
}

// One read gives an I/O error.
class FlakyDisk final : public io::ForwardingDisk {
 public:
  FlakyDisk(io::Disk& inner, int sound_reads) : ForwardingDisk(inner), sound_reads_(sound_reads) {}
  bool has_failed() const { return sound_reads_ < 0; }

 private:
  struct File final : io::ForwardingFile {
    File(std::unique_ptr<io::File> inner, FlakyDisk& owner) : ForwardingFile(std::move(inner)), disk(owner) {}
    base::Result<size_t> read_at(uint64_t offset, char* into, size_t n) const override {
      if (disk.sound_reads_-- != 0) return ForwardingFile::read_at(offset, into, n);
      return base::Status(base::Code::kInternal, "read: input/output error", base::Cause::kIoError);
    }
    FlakyDisk& disk;
  };
  std::unique_ptr<io::File> wrap(std::unique_ptr<io::File> file) override {
    return std::make_unique<File>(std::move(file), *this);
  }

  std::atomic<int> sound_reads_;
};

TEST_CASE("bad block: one failed read does not change whether a log that ends before the store is repaired") {
  for (const bool is_same_history : {true, false}) {
    CAPTURE(is_same_history);
    BadBlocks group(1);
    Machine& machine = group.cluster.machine(0);
    const std::string store = machine.config().paths().store();
    const auto commit = [&](const char* value) {
      group.put(value);
      group.cluster.world().run_for(10s);
    };
    group.kill_all();
    std::unique_ptr<io::MemDisk> fork = machine.disk().clone();
    group.bring_back();
    commit("in the copy");
    const std::unique_ptr<io::MemDisk> copy = machine.disk().clone();
    if (!is_same_history) {
      group.kill_all();
      machine.replace_disk(std::move(fork));
      group.bring_back();
    }
    for (const char* value : {"only in the store", "later"}) commit(value);
    group.kill_all();
    REQUIRE((io::remove_tree(*copy, store).ok() && io::make_dirs(*copy, store).ok()));
    for (const std::string& path : list_files(machine.disk(), store)) {
      REQUIRE(io::write_file_durably(*copy, path, *io::read_file(machine.disk(), path, 1u << 30)).ok());
    }

    const StartShell::Steps steps{[](const auto&...) { return base::Status(); },
                                  [](const auto&) { return base::Status(base::Code::kInternal, "no store is damaged"); }};
    bool has_failed = true;
    for (int read = 0; has_failed; ++read) {
      CAPTURE(read);
      const std::unique_ptr<io::MemDisk> disk = copy->clone();
      FlakyDisk flaky(*disk, read);
      (void)StartShell::start(machine.config(), flaky, steps);
      CHECK(datadir::load_past_repairs(*disk, machine.config().member_dir()).total == (is_same_history ? 1 : 0));
      has_failed = flaky.has_failed();
    }
  }
}

TEST_CASE("bad block: the database file repairs a log once a value of the store has stayed unreadable") {
  BadBlocks group(1);
  Machine& machine = group.cluster.machine(0);
  group.put(std::string(20'000, 'v'));
  group.cluster.world().run_for(10s);
  group.kill_all();
  BadBlocks::damage(machine, "early");
  machine.has_bad_block = true;
  for (const std::string& path : list_files(machine.disk(), machine.config().paths().store())) {
    if (path.ends_with(".values")) machine.disk().spoil_block_for_test(path, 5000, io::MemDisk::BlockFault::kUnreadable);
  }
  machine.disk().drop_cache_for_test();
  REQUIRE(repair_if_damaged(group.cluster, machine).ok());
  CHECK(datadir::load_past_repairs(machine.disk(), machine.config().member_dir()).recent.back().source == "member/snap/db");
  group.check_that_all_serve();
}

}  // namespace
}  // namespace sim
