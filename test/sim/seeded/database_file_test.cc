// member/snap/db under random requests and power cuts. After each event that touches the disk, the file as a reader
// finds it equals the store at the file's index, and it is not older than promised.
#include <doctest/doctest.h>

#include <algorithm>
#include <map>
#include <set>
#include <string>

#include "member/maintenance/defragmenter.h"
#include "member/replication/log_limits.h"
#include "sim/checks/database_check.h"
#include "sim/harness/seeds.h"
#include "sim/harness/sim_member.h"
#include "storage/bolt/reader.h"
#include "storage/bolt/tree.h"
#include "storage/snap/snap.h"
#include "unit/sized.h"

namespace database_file_test {
namespace {

using namespace std::chrono_literals;

constexpr const char* kFile = "/data/member/snap/db";
constexpr base::Duration kAgeMax = 2s;

cluster::Config config_with(uint64_t snapshot_count) {
  cluster::Config config = sim::small_config();
  config.snapshot_count = snapshot_count;
  return config;
}

class Machine final : public sim::SimMember {
 public:
  using SimMember::SimMember;

  void start() {
    const base::Status booted = boot_checked();
    REQUIRE_MESSAGE(booted.ok(), booted.to_string());
  }

  // Until the events are over, or the power fails in the middle of a write.
  void load(uint64_t events) {
    if (rng_.one_in(2)) disk_.lose_power_after(rng_.below(300));
    until_power_fails([&] {
      for (uint64_t i = 0; i < events && !disk_.lost_power(); ++i) {
        if (rng_.one_in(5)) request();
        step();
      }
    });
  }

  // With all that was written, it shows what a reader would have seen at the moment of the cut.
  void cut_power() {
    loop_->clear();
    node_.reset();
    const std::unique_ptr<io::MemDisk> as_written = disk_.clone();
    as_written->power_cut([] { return true; });
    check_file(*as_written);
    disk_.power_cut(rng_);
    check_file(disk_);
  }

  void run_for(base::Duration time) {
    for (const base::Instant end = clock_.now() + time; clock_.now() < end;) step();
  }

  void put(const std::string& key, const std::string& value, int64_t lease = 0) {
    etcdserverpb::PutRequest request;
    request.set_key(key);
    request.set_value(value);
    request.set_lease(lease);
    propose(wire::Op::kPut, request);
  }

  void erase(const std::string& key) {
    etcdserverpb::DeleteRangeRequest request;
    request.set_key(key);
    propose(wire::Op::kDeleteRange, request);
  }

  void compact(int64_t ahead) {
    etcdserverpb::CompactionRequest request;
    request.set_revision(node_->components().store.current_revision() + ahead);
    propose(wire::Op::kCompaction, request);
  }

  base::Status defragment() {
    std::optional<base::Status> result;
    node_->components().defragmenter.run([&result](const base::Status& status) { result = status; });
    while (!result) step();
    return *result;
  }

  bool has_file() { return disk_.stat(kFile).ok(); }
  bool file_has(const std::string& text) { return io::read_file(disk_, kFile, SIZE_MAX).value().contains(text); }
  uint64_t file_bytes() { return storage::bolt::Reader::open(disk_, kFile).value()->size_bytes(); }
  bool is_reported() { return !node_->components().health.db_file_status().ok(); }
  io::MemDisk& disk() { return disk_; }

  bool may_lack_file = false, is_checked = true;

 private:
  // As boot(), but it records the states that the replay of the log passes.
  base::Status boot_checked() {
    loop_ = std::make_unique<sim::SimLoop>(clock_);
    disk_worker_ = std::make_unique<sim::SimWorker>(*loop_, rng_, 2ms);
    helper_worker_ = std::make_unique<sim::SimWorker>(*loop_, rng_, 10ms);
    metrics_ = std::make_unique<member::Metrics>(config_);
    if (base::Status opened = open(); !opened.ok()) return opened;
    applied_at_.clear();
    // A start may change rows without an entry.
    const storage::Engine& engine = node_->components().backend.engine();
    states_[node_->components().commits.durable_index()].insert(sim::rows_after_compaction({{}, engine, engine.snapshot()}));
    record();
    check_file(disk_);
    REQUIRE(file_index_ == node_->components().commits.durable_index());
    bool is_ready = false;
    node_->start([&is_ready] { is_ready = true; });
    while (!is_ready) step();
    return {};
  }

  template <class Request>
  void propose(wire::Op op, const Request& request) {
    node_->requests().propose_message(op, request, [](const base::Status&) {});
  }

  void request() {
    const std::string name = std::to_string(rng_.below(12));
    const auto lease = static_cast<int64_t>(1 + rng_.below(100));
    const uint64_t kind = rng_.below(100);
    if (kind < 45) {
      put(name, std::string(rng_.below(rng_.one_in(20) ? 60'000 : 400), 'v'), rng_.one_in(8) ? lease : 0);
    } else if (kind < 65) {
      erase(name);
    } else if (kind < 80) {
      etcdserverpb::LeaseGrantRequest grant;
      grant.set_id(lease);
      grant.set_ttl(1000);
      propose(wire::Op::kLeaseGrant, grant);
    } else if (kind < 86) {
      etcdserverpb::LeaseRevokeRequest revoke;
      revoke.set_id(lease);
      propose(wire::Op::kLeaseRevoke, revoke);
    } else if (kind < 89) {
      etcdserverpb::AuthUserAddRequest add;
      add.set_name(name);
      add.mutable_options()->set_no_password(true);
      propose(wire::Op::kAuthUserAdd, add);
    } else if (kind < 91) {
      etcdserverpb::AuthUserDeleteRequest remove;
      remove.set_name(name);
      propose(wire::Op::kAuthUserDelete, remove);
    } else if (kind < 99) {
      compact(static_cast<int64_t>(rng_.below(4)) - 1);  // It may follow writes that are not applied yet.
    } else {
      node_->components().defragmenter.run([](const base::Status&) {});
    }
  }

  void step() {
    const uint64_t changes = disk_.changes();
    REQUIRE(loop_->step());
    if (disk_.lost_power()) return;
    record();
    if (is_checked && disk_.changes() != changes) check_file(disk_);
    const auto missing = applied_at_.upper_bound(file_index_);
    REQUIRE((missing == applied_at_.end() || clock_.now() - missing->second <= kAgeMax || !has_file()));
  }

  void record() {
    const member::Components& all = node_->components();
    if (all.consensus.is_mid_entry() || !applied_at_.emplace(all.commits.index(), clock_.now()).second) return;
    states_[all.commits.index()].insert(sim::rows_after_compaction(*all.store.stamps().view()));
  }

  void check_file(io::Disk& disk) {
    const base::Result<sim::DatabaseState> file = sim::read_database(disk, config_);
    if (file.status().code() == base::Code::kNotFound && may_lack_file) return;
    REQUIRE_MESSAGE(file.ok(), file.status().to_string());
    CAPTURE(file->index.value());
    REQUIRE(file->index >= file_index_);
    REQUIRE(states_.at(file->index).contains(file->rows));
    // A cut may take back what a reader has seen.
    if (node_ != nullptr) file_index_ = file->index;
  }

  std::map<base::Index, std::set<sim::Rows>> states_;
  std::map<base::Index, base::Instant> applied_at_;  // since the last start
  base::Index file_index_;
};

TEST_CASE("database file: it equals the store at its index, under random requests and power cuts") {
  for (const uint64_t seed : sim::chosen_seeds(sized(6, 40))) {
    CAPTURE(seed);
    Machine machine(config_with(seed % 2 == 0 ? 10 : 1000), seed);
    for (int cut = 0; cut < 5; ++cut) {
      CAPTURE(cut);
      machine.start();
      machine.load(100 + machine.rng().below(1500));
      machine.cut_power();
    }
  }
}

TEST_CASE("database file: a delete that is compacted at once does not bring its key back") {
  for (const uint64_t seed : sim::chosen_seeds(3)) {
    Machine machine(config_with(1000), seed);
    machine.start();
    machine.put("key", "value");
    machine.run_for(1s);
    machine.erase("key");
    machine.put("other", "value");
    machine.compact(2);
    machine.run_for(3s);
    CHECK(machine.node().components().store.finished_compact_revision() == 4);
    CHECK_FALSE(machine.is_reported());
  }
}

TEST_CASE("database file: steady writes keep it young, and its garbage bounded") {
  for (const uint64_t seed : sim::chosen_seeds(1)) {
    Machine machine(config_with(1000), seed);
    machine.start();
    uint64_t largest = 0;
    for (int i = 0; i < 200; ++i) {
      machine.put("key", std::string(40'000, 'v'));
      if (i % 50 == 49) machine.compact(0);
      machine.run_for(250ms);
      largest = std::max(largest, machine.file_bytes());
    }
    CHECK(largest < 4'000'000);
    CHECK(machine.file_bytes() < 1'200'000);
  }
}

TEST_CASE("database file: its pauses do not delay the snapshots that bound the log in memory") {
  constexpr size_t kValueBytes = 4000, kPutsPerSnapshot = 10, kPuts = 200;  // The first publications have no pause.
  member::LogLimits limits = member::log_limits(cluster::plan_memory(0));
  limits.snapshot_after_bytes = kPutsPerSnapshot * kValueBytes;
  member::set_log_limits_for_test(limits);
  Machine machine(config_with(1000), 1);
  machine.start();
  member::set_log_limits_for_test({});
  uint64_t uncovered_max = 0;
  for (size_t i = 0; i < kPuts; ++i) {
    machine.put("key", std::string(kValueBytes, 'v'));
    machine.run_for(50ms);
    const std::optional<storage::SnapFile> newest = storage::SnapDir(machine.disk(), io::parent(kFile)).load_newest().value();
    const base::Index applied = machine.node().components().commits.index();
    if (newest) uncovered_max = std::max(uncovered_max, applied - newest->index);
  }
  CHECK(uncovered_max > 0);
  CHECK(uncovered_max <= kPutsPerSnapshot + 1);
  CHECK(storage::SnapDir(machine.disk(), io::parent(kFile)).list().value().size() <= kPuts / kPutsPerSnapshot);
}

TEST_CASE("database file: a defragmentation erases compacted values, and the next one writes nothing") {
  for (const uint64_t seed : sim::chosen_seeds(1)) {
    Machine machine(config_with(1000), seed);
    machine.start();
    machine.put("key", "secret");
    machine.put("key", "public");
    machine.compact(2);
    machine.run_for(3s);
    CHECK(machine.file_has("secret"));
    CHECK(machine.defragment().ok());
    CHECK_FALSE(machine.file_has("secret"));
    machine.put("later", "value");
    machine.run_for(20s);
    const uint64_t changes = machine.disk().changes();
    CHECK(machine.defragment().ok());
    CHECK(machine.disk().changes() == changes);
  }
}

TEST_CASE("database file: one that is deleted or damaged is reported, and comes back") {
  for (const bool is_deleted : {true, false}) {
    CAPTURE(is_deleted);
    Machine machine(config_with(10), sim::chosen_seeds(1).front());
    machine.start();
    machine.run_for(1s);
    machine.may_lack_file = true;
    if (is_deleted) {
      REQUIRE(machine.disk().unlink(kFile).ok());
    } else {
      machine.is_checked = false;
      machine.disk().damage_for_test(kFile, machine.file_bytes() - storage::bolt::kWritePageBytes, 1);
    }
    for (int i = 0; i < 30; ++i) machine.put("key", std::to_string(i));
    machine.run_for(2s);
    CHECK(machine.value_at("key", 0) == "29");
    CHECK_FALSE(machine.has_file());
    CHECK(machine.is_reported());
    machine.is_checked = true;
    machine.run_for(10s);
    CHECK(machine.has_file());
    CHECK_FALSE(machine.is_reported());
  }
}

}  // namespace
}  // namespace database_file_test
