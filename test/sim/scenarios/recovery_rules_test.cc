// Starts from stores that do not fit their log or their members, and requests that must wait, start again or be refused.
#include <doctest/doctest.h>

#include <map>
#include <optional>

#include "base/bytes.h"
#include "cluster/conf_state_json.h"
#include "datadir/markers.h"
#include "datadir/repair/store_finding.h"
#include "lifecycle/service/wiring.h"
#include "member/leases.h"
#include "member/node_wiring.h"
#include "member/replication/raft_driver.h"
#include "recovery/snapshot_fetch.h"
#include "sim/harness/files.h"
#include "sim/harness/sim_member.h"
#include "sim/harness/three.h"
#include "storage/bolt/database_engine.h"
#include "storage/keyspace.h"

namespace sim::recovery_rules_test {
namespace {

using base::Result;
using base::Status;
using FoundLease = std::optional<Result<member::Leases::Found>>;
using FileContents = std::map<std::string, std::string>;
using namespace std::chrono_literals;

constexpr base::LeaseId kHeldLease{7};

etcdserverpb::LeaseGrantRequest grant_request() {
  etcdserverpb::LeaseGrantRequest grant;
  grant.set_id(kHeldLease.value());
  grant.set_ttl(600);
  return grant;
}

class LoneMember : public SimMember {
 public:
  LoneMember() : SimMember(small_config(), 1) {
    base::log::set_level(base::log::Level::kPanic);
    REQUIRE(boot().ok());
  }
  void run_until(const std::function<bool()>& condition) {
    const base::Instant end = clock_.now() + 1min;
    while (!condition() && clock_.now() < end && loop_->step()) {
    }
    REQUIRE(condition());
  }
  // Long enough for a commit of the store.
  void run_a_second() {
    run_until([this, end = clock_.now() + 1s] { return clock_.now() >= end; });
  }
  void propose(wire::Op op, const google::protobuf::Message& request) {
    node().requests().propose_message(op, request,
                                      [](const Status& status) { CHECK_MESSAGE(status.ok(), status.to_string()); });
  }
  void put_keys(int count) {
    for (int i = 0; i < count; ++i) {
      etcdserverpb::PutRequest put;
      put.set_key("key" + std::to_string(keys_));
      put.set_value(std::to_string(keys_++));
      propose(wire::Op::kPut, put);
    }
    run_a_second();
  }
  void check_keys() {
    CHECK(node().components().store.keys() == keys_);
    for (size_t i = 0; i < keys_; ++i) CHECK(value_at("key" + std::to_string(i), 0) == std::to_string(i));
  }
  FileContents read_folder(const std::string& dir) {
    FileContents files;
    for (const std::string& path : list_files(disk_, dir)) files[path] = *io::read_file(disk_, path, 1 << 30);
    return files;
  }
  void replace_folder(const std::string& dir, const FileContents& files) {
    for (const std::string& path : list_files(disk_, dir)) REQUIRE(disk_.unlink(path).ok());
    for (const auto& [path, bytes] : files) REQUIRE(io::write_file_durably(disk_, path, bytes).ok());
  }
  io::MemDisk& disk() { return disk_; }
  std::string member_dir() const { return config_.member_dir(); }

 private:
  size_t keys_ = 0;
};

// A member's request for a database to repair itself with.
class Download final : public rpc::HttpCall {
 public:
  Download(base::NodeId from, uint64_t cluster_id) {
    request_.method = "GET";
    request_.target = std::string(recovery::kRepairSnapshotPage) + "1";
    request_.headers.add("x-server-from", base::hex(from.value()));
    request_.headers.add("x-etcd-cluster-id", base::hex(cluster_id));
  }
  const rpc::HttpRequest& request() const override { return request_; }
  void finish(rpc::HttpResponse response) override {
    status = response.status;
    body = std::move(response.body);
  }
  void begin(int http_status, rpc::Metadata) override { status = http_status; }
  asio::awaitable<Status> write(std::string chunk) override {
    if (breaks) co_return Status(base::Code::kUnavailable, "broken pipe");
    body += chunk;
    co_return Status();
  }
  bool try_write(std::string) override { return false; }
  void end() override { has_ended = true; }
  void upgrade(rpc::Metadata) override {}
  asio::awaitable<std::optional<std::string>> read() override { co_return std::nullopt; }
  bool body_complete() const override { return true; }
  bool closed() const override { return false; }
  void on_closed(std::function<void()>) override {}

  bool breaks = false, has_ended = false;
  int status = 0;
  std::string body;

 private:
  rpc::HttpRequest request_;
};

TEST_CASE("recovery: a store or a log from an earlier time is refused, and the right one still works") {
  for (const auto& [folder, reason] : {std::pair("/store", "before the snapshot"), std::pair("/wal", "the log ends at")}) {
    LoneMember lone;
    const std::string dir = lone.member_dir() + folder;
    CAPTURE(dir);
    lone.put_keys(2);
    lone.power_cut();
    const FileContents earlier = lone.read_folder(dir);
    REQUIRE(lone.boot().ok());
    lone.put_keys(70);  // enough for a snapshot of the log
    lone.power_cut();
    const FileContents current = lone.read_folder(dir);
    lone.replace_folder(dir, earlier);
    // With member/snap/db, an earlier store would be replaced.
    REQUIRE(lone.disk().unlink(lone.member_dir() + "/snap/db").ok());
    const Status refused = lone.boot();
    CHECK(refused.code() == base::Code::kDataLoss);
    CHECK_MESSAGE(refused.text().find(reason) != std::string_view::npos, refused.to_string());
    lone.replace_folder(dir, current);
    REQUIRE(lone.boot().ok());
    lone.check_keys();
  }
}

TEST_CASE("recovery: the members decide who votes if the stored configuration is missing or of another cluster") {
  for (const bool is_missing : {false, true}) {
    CAPTURE(is_missing);
    LoneMember lone;
    if (is_missing) {
      storage::erase_row(lone.node().components().backend, storage::Bucket::kMeta, "confState");
    } else {
      raft::ConfState foreign;
      foreign.voters = {base::NodeId(1), base::NodeId(2), base::NodeId(3)};
      storage::put_row(lone.node().components().backend, storage::Bucket::kMeta, "confState",
                       cluster::conf_state_json(foreign));
    }
    for (int start = 0; start < 2; ++start) {
      lone.put_keys(2);
      lone.power_cut();
      REQUIRE(lone.boot().ok());
      CHECK(lone.node().requests().is_leader());
      lone.check_keys();
    }
  }
}

TEST_CASE("recovery: a member without peers starts with a store that was marked as diverged, and clears the mark") {
  LoneMember lone;
  lone.put_keys(3);
  lone.power_cut();
  REQUIRE(io::write_file_durably(lone.disk(), cluster::Paths{lone.member_dir()}.diverged(),
                                 datadir::divergence_cause(base::Index(3)))
              .ok());
  REQUIRE(lone.boot().ok());
  CHECK_FALSE(datadir::Markers(lone.disk(), lone.member_dir()).read().store.divergence.has_value());
  lone.put_keys(1);
  lone.check_keys();
}

TEST_CASE("repair: a donor refuses while an alarm names it, survives a broken transfer, and then sends its data") {
  asio::io_context sockets{1};
  Three group;
  REQUIRE(group.propose(wire::Op::kLeaseGrant, grant_request()).empty());
  Machine &donor = *group.cluster.leader(), &damaged = group.follower();
  damaged.kill();
  group.cluster.world().run_for(10s);  // The donor has noticed.
  const auto download = [&](bool breaks) {
    auto call = std::make_shared<Download>(damaged.id(), donor.node().components().membership.cluster_id());
    call->breaks = breaks;
    const auto admit = [](const std::shared_ptr<rpc::HttpCall>&, const std::function<void()>& serve) { serve(); };
    group.at(donor, [&](member::Node& node) { CHECK(lifecycle::serve_repair_snapshot(sockets, node, admit, call)); });
    for (int turn = 0; turn < 100 && call.use_count() > 1; ++turn) {
      group.at(donor, [&sockets](member::Node&) {
        sockets.restart();
        sockets.poll();
      });
    }
    REQUIRE(call.use_count() == 1);
    return call;
  };
  etcdserverpb::AlarmRequest alarm;
  alarm.set_memberid(donor.id().value());
  alarm.set_alarm(etcdserverpb::CORRUPT);
  alarm.set_action(etcdserverpb::AlarmRequest::ACTIVATE);
  REQUIRE(group.propose(wire::Op::kAlarm, alarm).empty());
  CHECK(download(false)->body == "a CORRUPT alarm names this member\n");
  alarm.set_action(etcdserverpb::AlarmRequest::DEACTIVATE);
  REQUIRE(group.propose(wire::Op::kAlarm, alarm).empty());

  const auto broken = download(true);
  CHECK(broken->status == 200);
  CHECK_FALSE(broken->has_ended);
  const auto complete = download(false);
  REQUIRE(complete->has_ended);
  io::MemDisk disk;
  REQUIRE(io::write_file_durably(disk, "/db", complete->body.substr(complete->body.find_first_not_of(recovery::kRepairFiller)))
              .ok());
  const auto database = storage::bolt::DatabaseEngine::open(disk, "/db");
  REQUIRE(database.ok());
  const storage::Backend rows(**database);
  size_t leases = 0;
  CHECK(storage::for_each_row(rows, storage::Bucket::kLease, [&leases](std::string_view, std::string_view) { ++leases; }).ok());
  CHECK(leases == 1);
}

TEST_CASE("lease rules: a lookup waits for a long entry, and lists all keys even if a snapshot cancels the listing") {
  constexpr size_t kKeptKeys = 2500;
  LoneMember lone;
  lone.propose(wire::Op::kLeaseGrant, grant_request());
  etcdserverpb::TxnRequest txn;
  for (size_t i = 0; i < 2 * kKeptKeys; ++i) {
    etcdserverpb::PutRequest* put = txn.add_success()->mutable_request_put();
    put->set_key((i < kKeptKeys ? "kept" : "deleted") + std::to_string(i));
    put->set_lease(kHeldLease.value());
  }
  lone.propose(wire::Op::kTxn, txn);
  lone.run_a_second();
  etcdserverpb::DeleteRangeRequest half;
  half.set_key("d");
  half.set_range_end("e");
  lone.propose(wire::Op::kDeleteRange, half);
  lone.run_until([&lone] { return lone.node().requests().is_mid_entry(); });
  std::optional<size_t> keys_when_answered;
  lone.node().components().leases.find(kHeldLease, false, [&](const Result<member::Leases::Found>& answer) {
    CHECK(answer.ok());
    keys_when_answered = lone.node().components().store.keys();
  });
  lone.run_until([&keys_when_answered] { return keys_when_answered.has_value(); });
  CHECK(*keys_when_answered == kKeptKeys);

  for (const bool cancels : {false, true}) {
    CAPTURE(cancels);
    FoundLease found;
    lone.node().components().leases.find(kHeldLease, true,
                                         [&found](Result<member::Leases::Found> answer) { found = std::move(answer); });
    CHECK_FALSE(found.has_value());
    if (cancels) lone.node().components().turns.cancel_long();
    lone.run_until([&found] { return found.has_value(); });
    REQUIRE(found->ok());
    CHECK((*found)->keys.size() == kKeptKeys);
  }
}

TEST_CASE("lease rules: a lookup while there is no leader is answered by the next one") {
  Three group;
  REQUIRE(group.propose(wire::Op::kLeaseGrant, grant_request()).empty());
  Machine& queried = group.follower();
  group.leave_alone(queried);
  FoundLease found;
  group.at(queried, [&found](member::Node& node) {
    node.components().leases.find(kHeldLease, false,
                                  [&found](Result<member::Leases::Found> answer) { found = std::move(answer); });
  });
  CHECK_FALSE(found.has_value());
  group.bring_back();
  REQUIRE(found.has_value());
  REQUIRE(found->ok());
  CHECK((*found)->granted_ttl_s == 600);
}

TEST_CASE("rules: a forwarded proposal that cannot be applied never enters the log") {
  Three group;
  Machine& leader = *group.cluster.leader();
  group.cluster.world().run_for(5s);  // The members' own first proposals are done.
  const base::Index before = leader.node().requests().committed_index();
  raft::Message proposal;
  proposal.type = raft::MessageType::kProp;
  proposal.from = group.follower().id();
  proposal.to = leader.id();
  proposal.entries.push_back(raft::make_entry("\xff\xff"));
  group.at(leader, [&proposal](member::Node& node) { node.components().driver.on_messages({proposal}); });
  REQUIRE(group.propose(wire::Op::kLeaseGrant, grant_request()).empty());
  group.settle();
  for (const auto& machine : group.cluster.machines()) {
    CHECK(machine->node().requests().applied_index() == before + 1);
    CHECK(machine->node().components().leases.exists(kHeldLease));
  }
  CHECK(group.cluster.failure() == "");
}

TEST_CASE("recovery: a small write is only in the WAL of a sole voter for 100 ms, or for --backend-batch-interval") {
  using std::chrono::milliseconds;
  for (const auto& [interval, window] :
       {std::pair(milliseconds(0), milliseconds(100)), {milliseconds(2000), milliseconds(2000)}}) {
    CAPTURE(interval.count());
    Three one(7, 1);
    Machine& member = one.cluster.machine(0);
    member.kill();
    member.next_config().backend_batch_interval = interval;
    one.bring_back();
    etcdserverpb::PutRequest put;
    put.set_key("key");
    REQUIRE(one.propose(wire::Op::kPut, put).empty());
    const auto is_in_store = [&] {
      return member.node().components().commits.durable_index() == member.node().requests().applied_index();
    };
    CHECK_FALSE(one.cluster.world().run_while_not(window / 2, is_in_store));
    CHECK(one.cluster.world().run_while_not(window / 2 + milliseconds(50), is_in_store));
  }
}

}  // namespace
}  // namespace sim::recovery_rules_test
