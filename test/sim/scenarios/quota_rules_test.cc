// When the NOSPACE alarm ends and when it stays.
#include <doctest/doctest.h>

#include "member/errors.h"
#include "sim/harness/three.h"

namespace sim {
namespace {

constexpr int64_t kSmallQuotaBytes = 100'000;
constexpr base::Duration kLongEnough = std::chrono::seconds(30);  // for any member to clear an alarm

struct FullCluster : Three {
  void restart_with_quota(Machine& machine, int64_t bytes) {
    machine.kill();
    machine.next_config().quota_backend_bytes = bytes;
    cluster.start(machine);
    settle();
  }
  // Writes through `machine` until it refuses.
  void fill(Machine& machine, size_t value_bytes = 5000) {
    etcdserverpb::PutRequest put;
    put.set_key("key");
    put.set_value(std::string(value_bytes, 'v'));
    for (std::optional<std::string> error = ""; *error != member::errors::no_space().to_string();) {
      REQUIRE(error->empty());
      error.reset();
      ask(machine, wire::Op::kPut, put, [&error](const Answer& answer) { error = answer.error; });
      REQUIRE(cluster.world().run_while_not(2 * kPatience, [&error] { return error.has_value(); }));
    }
    settle();
    REQUIRE(alarmed());
  }
  void compact() {
    etcdserverpb::CompactionRequest compaction;
    compaction.set_revision(cluster.leader()->node().components().store.current_revision());
    REQUIRE(propose(wire::Op::kCompaction, compaction).empty());
  }
  bool alarmed() { return cluster.leader()->node().components().alarms.any(member::AlarmType::kNoSpace); }
  bool alarm_ends() {
    return cluster.world().run_while_not(kLongEnough, [this] { return cluster.leader() != nullptr && !alarmed(); });
  }
};

TEST_CASE("quota: the alarm of a dead member ends when there is room, and not before") {
  FullCluster group;
  for (const auto& machine : group.cluster.machines()) group.restart_with_quota(*machine, kSmallQuotaBytes);
  Machine& raiser = *group.cluster.leader();
  group.fill(raiser);
  raiser.kill();
  group.settle();
  CHECK_FALSE(group.alarm_ends());
  group.compact();
  CHECK(group.alarm_ends());
}

TEST_CASE("quota: the alarm of a live member is its own to end, until the member is removed") {
  FullCluster group;
  Machine& small = group.follower();
  group.restart_with_quota(small, kSmallQuotaBytes);
  group.fill(small);
  CHECK_FALSE(group.alarm_ends());
  const base::NodeId id = small.id();
  group.at(*group.cluster.leader(), [id](member::Node& node) {
    node.requests().propose_conf_change({0, raft::ConfChangeType::kRemoveNode, id, ""},
                                        std::make_unique<ReplyWaiter>([](const base::Status&, int64_t, const std::string&) {}));
  });
  CHECK(group.alarm_ends());
}

TEST_CASE("quota: the alarm stays while the refused write would not fit, even if a tenth of the quota is free") {
  FullCluster group;
  for (const auto& machine : group.cluster.machines()) group.restart_with_quota(*machine, kSmallQuotaBytes);
  group.fill(*group.cluster.leader(), 35'000);
  CHECK_FALSE(group.alarm_ends());
  group.compact();
  CHECK(group.alarm_ends());
}

TEST_CASE("quota: an alarm that an operator raised stays") {
  FullCluster group;
  etcdserverpb::AlarmRequest request;
  request.set_memberid(group.cluster.leader()->id().value());
  request.set_action(etcdserverpb::AlarmRequest::ACTIVATE);
  request.set_alarm(etcdserverpb::NOSPACE);
  REQUIRE(group.propose(wire::Op::kAlarm, request).empty());
  CHECK_FALSE(group.alarm_ends());
}

TEST_CASE("quota: the alarm starts the configured compaction, which keeps the retention") {
  FullCluster group;
  for (const auto& machine : group.cluster.machines()) {
    machine->next_config().auto_compaction_mode = cluster::CompactionMode::kRevision;
    machine->next_config().auto_compaction_revisions = 3;
    group.restart_with_quota(*machine, kSmallQuotaBytes);
  }
  group.fill(group.follower());
  CHECK(group.alarm_ends());
  const mvcc::Store& store = group.cluster.leader()->node().components().store;
  CHECK(store.compact_revision() == store.current_revision() - 3);
}

}  // namespace
}  // namespace sim
