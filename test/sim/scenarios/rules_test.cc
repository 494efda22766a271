// Rules that a storm seldom meets: alarms and what they forbid, also for who missed them; how many proposals may wait, and what
// they are told; what of the log, a vote and a compaction is on disk when; who may be removed; databases cut on their way.
#include <doctest/doctest.h>

#include <algorithm>
#include <cinttypes>
#include <cstdio>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/bytes.h"
#include "datadir/small_files.h"
#include "etcdserver.pb.h"
#include "member/errors.h"
#include "member/maintenance/defragmenter.h"
#include "member/maintenance/maintainer.h"
#include "member/replication/raft_driver.h"
#include "member/replication/reconfiguration.h"
#include "member/space/space_limit.h"
#include "sim/harness/probe.h"
#include "sim/harness/three.h"
#include "storage/keyspace.h"

namespace {

using base::Status;
using sim::kPatience;
using sim::kReadyWithin;
using sim::Machine;
using sim::Three;
using wire::Op;
using namespace std::chrono_literals;

etcdserverpb::PutRequest put_request(const std::string& value) {
  etcdserverpb::PutRequest put;
  put.set_key("key");
  put.set_value(value);
  return put;
}

// As it stands in the log.
std::shared_ptr<const std::string> entry_of(uint64_t request_id, size_t value_bytes) {
  wire::RequestHeader header;
  header.id = request_id;
  const std::string put = put_request(std::string(value_bytes, 'x')).SerializeAsString();
  return std::make_shared<const std::string>(wire::encode_internal_request(header, Op::kPut, put));
}

}  // namespace

TEST_CASE("rules: what an alarm forbids and what it leaves") {
  etcdserverpb::DeleteRangeRequest erase;
  erase.set_key("key");
  etcdserverpb::LeaseRevokeRequest revoke;
  revoke.set_id(77);
  etcdserverpb::LeaseGrantRequest grant, more;
  grant.set_id(77);
  grant.set_ttl(600);
  more = grant;
  more.set_id(78);
  etcdserverpb::RangeRequest range;
  range.set_key("key");
  etcdserverpb::TxnRequest putting, erasing;
  *putting.add_success()->mutable_request_put() = put_request("b");
  *erasing.add_failure()->mutable_request_delete_range() = erase;
  etcdserverpb::CompactionRequest compaction;
  compaction.set_revision(2);
  struct Row {
    Op op;
    const google::protobuf::Message* request;
    bool no_space, corrupt;  // forbidden
  };
  for (const bool corrupt : {false, true}) {
    Three group;
    REQUIRE(group.propose(Op::kPut, put_request("a")).empty());
    REQUIRE(group.propose(Op::kLeaseGrant, grant).empty());
    const auto type = corrupt ? etcdserverpb::CORRUPT : etcdserverpb::NOSPACE;
    REQUIRE(group.alarm(etcdserverpb::AlarmRequest::ACTIVATE, type).empty());
    const std::string text = (corrupt ? member::errors::corrupt() : member::errors::no_space()).to_string();
    const auto put = put_request("c");
    for (const Row& row : {Row{Op::kPut, &put, true, true}, Row{Op::kLeaseGrant, &more, true, true},
                           Row{Op::kTxn, &putting, true, true}, Row{Op::kTxn, &erasing, false, true},
                           Row{Op::kRange, &range, false, true}, Row{Op::kDeleteRange, &erase, false, true},
                           Row{Op::kCompaction, &compaction, false, true}, Row{Op::kLeaseRevoke, &revoke, false, true}}) {
      CAPTURE(corrupt);
      CAPTURE(static_cast<int>(row.op));
      const bool forbidden = corrupt ? row.corrupt : row.no_space;
      CHECK(group.propose(row.op, *row.request) == (forbidden ? text : ""));
    }
    REQUIRE(group.alarm(etcdserverpb::AlarmRequest::DEACTIVATE, type).empty());
    CHECK(group.propose(Op::kPut, put).empty());
  }
}

TEST_CASE("rules: who gets the store of another member has its alarms, no more and no less") {
  Three group;
  const auto has = [](Machine& machine, member::AlarmType type) {
    const bool is_active = machine.node().components().alarms.any(type);
    std::string gauges;
    machine.node().components().environment.metrics.alarms.print(gauges);
    CHECK((gauges.find("} 1\n") != std::string::npos) == is_active);
    return is_active;
  };
  Machine& late = group.follower();
  const auto miss = [&](etcdserverpb::AlarmRequest::AlarmAction action) {
    late.kill();
    group.settle();
    REQUIRE(group.alarm(action, etcdserverpb::NOSPACE).empty());
    group.write_a_lot();
    group.cluster.start(late);
    group.settle();
  };
  miss(etcdserverpb::AlarmRequest::ACTIVATE);
  CHECK(has(late, member::AlarmType::kNoSpace));
  miss(etcdserverpb::AlarmRequest::DEACTIVATE);
  CHECK_FALSE(has(late, member::AlarmType::kNoSpace));
  // Put up while it was there, taken away while it runs but hears nothing: the store comes to a member at work.
  REQUIRE(group.alarm(etcdserverpb::AlarmRequest::ACTIVATE, etcdserverpb::NOSPACE).empty());
  group.settle();
  group.cut_off(late);
  group.cluster.world().run_for(kPatience);
  REQUIRE(group.alarm(etcdserverpb::AlarmRequest::DEACTIVATE, etcdserverpb::NOSPACE).empty());
  group.write_a_lot();
  CHECK(has(late, member::AlarmType::kNoSpace));
  group.cluster.network().heal();
  group.settle();
  CHECK_FALSE(has(late, member::AlarmType::kNoSpace));
  CHECK(group.propose(Op::kPut, put_request("x")).empty());
  group.settle();
  CHECK(group.cluster.failure().empty());
}

TEST_CASE("rules: room for proposals that wait for a leader is had again when they are gone") {
  int done = 0;
  Three group;
  constexpr size_t kValueBytes = 1 << 20;
  constexpr int kRounds = 4, kEach = 17;  // together more than the room there is
  REQUIRE(kRounds * kEach * kValueBytes > cluster::plan_memory(0).held_proposals);
  Machine& asked = group.follower();
  const auto ask = [&] {
    for (int i = 0; i < kEach; ++i) {
      group.ask(asked, Op::kPut, put_request(std::string(kValueBytes, static_cast<char>('a' + i))),
                [&done](const sim::Answer& answer) { done += answer.kind == sim::Answer::kOk ? 1 : 0; });
    }
    group.cluster.world().run_for(50ms);
  };
  group.leave_alone(asked);
  ask();
  group.bring_back();
  CHECK(done == kEach);
  // Also of those whose time is over while nobody leads.
  group.leave_alone(asked);
  for (int round = 0; round < kRounds; ++round) ask();
  group.cluster.world().run_for(kPatience);
  done = 0;
  ask();
  group.bring_back();
  CHECK(done == kEach);
}

TEST_CASE("rules: only so many proposals wait at a member, whoever is beyond hears it at once") {
  size_t refused = 0, over = 0;  // told until the members are gone
  Three group;
  Machine& asked = group.follower();
  group.leave_alone(asked);
  const std::string body = put_request("x").SerializeAsString(), too_many = member::errors::too_many_requests().to_string();
  const auto propose = [&](size_t count) {
    group.at(asked, [&](member::Node& node) {
      for (size_t i = 0; i < count; ++i) {
        node.requests().propose_own(Op::kPut, body,
                                    std::make_unique<sim::ReplyWaiter>([&](const Status& status, int64_t, const std::string&) {
                                      ++(status.to_string() == too_many ? refused : over);
                                    }));
      }
    });
  };
  propose(member::kProposalsMax + 3);
  CHECK(refused == 3);
  CHECK(over == 0);
  group.cluster.world().run_for(kPatience);
  CHECK(over == member::kProposalsMax);
  propose(1);
  CHECK(refused == 3);
}

TEST_CASE("rules: what a leader cannot commit has a bound, and who comes then hears it at once") {
  constexpr int64_t kStuck = 100'000;  // times as long: no disk gets anything done
  constexpr size_t kValueBytes = 1 << 20;
  std::string error;
  Three group;
  Machine& leader = *group.cluster.leader();
  for (const auto& machine : group.cluster.machines()) machine->set_slowness(kStuck, 1);
  group.ask(leader, Op::kPut, put_request("x"), [](const sim::Answer&) {});
  group.cluster.world().run_for(50ms);
  const std::shared_ptr<const std::string> data = entry_of(1, kValueBytes);
  uint64_t taken = 0;
  group.at(leader, [&](member::Node& node) {
    while (taken < 2 * cluster::plan_memory(0).uncommitted && node.components().driver.propose(data).ok())
      taken += data->size();
  });
  CHECK(taken >= cluster::plan_memory(0).uncommitted - kValueBytes);
  CHECK(taken <= cluster::plan_memory(0).uncommitted + kValueBytes);
  REQUIRE(group.cluster.leader() == &leader);
  group.ask(leader, Op::kPut, put_request("x"), [&error](const sim::Answer& answer) { error = answer.error; });
  group.cluster.world().run_for(50ms);
  CHECK(error == member::errors::too_many_requests().to_string());
}

TEST_CASE("rules: what other members propose to one that knows no leader is kept for its time, up to so much") {
  Three group;
  Machine& asked = group.follower();
  const auto member = group.others(asked).front()->id();
  uint64_t id = 1;
  const auto hand = [&](int count, size_t value_bytes) {
    std::vector<raft::Message> messages(static_cast<size_t>(count));
    for (raft::Message& message : messages) {
      message.type = raft::MessageType::kProp;
      message.from = member;
      message.to = asked.id();
      message.entries.emplace_back().data = entry_of(id++, value_bytes);
    }
    group.at(asked, [&](member::Node& node) { node.components().driver.on_messages(std::move(messages)); });
  };
  // How many of them are done once there is a leader again.
  auto written = [&, before = int64_t{0}]() mutable {
    group.bring_back();
    const int64_t revision = group.cluster.leader()->node().components().store.current_revision();
    return revision - std::exchange(before, revision);
  };
  REQUIRE(written() == 1);

  constexpr size_t kLarge = 4 << 20;
  const int kRoom = static_cast<int>(cluster::plan_memory(0).held_proposals / kLarge);
  group.leave_alone(asked);
  hand(kRoom + 1, kLarge);
  CHECK(written() == kRoom - 1);  // They are a little larger than their values.

  group.leave_alone(asked);
  hand(kRoom + 1, kLarge);
  group.cluster.world().run_for(kPatience);
  hand(2, kLarge);
  CHECK(written() == 2);

  group.leave_alone(asked);
  hand(member::kHeldProposalsMax + 5, 1);
  CHECK(written() == member::kHeldProposalsMax);
}

TEST_CASE("rules: a snapshot of the log says the term of its last entry, also when the store is slow and leaders change") {
  std::map<uint64_t, uint64_t> terms;  // of entries, by index
  Three group;
  group.cluster.set_on_sent([&](base::NodeId, const raft::Message& message) {
    for (const raft::Entry& entry : message.entries) terms[entry.index.value()] = entry.term.value();
  });
  Machine& slow = group.follower();
  slow.kill();
  slow.next_config().snapshot_count = 1;
  group.cluster.start(slow);
  group.settle();
  constexpr int64_t kSlow = 50;  // times as long
  slow.set_slowness(1, kSlow);
  std::map<uint64_t, uint64_t> snapshots;  // index -> term
  for (int round = 0; round < 40; ++round) {
    for (int i = 0; i < 5; ++i) {
      REQUIRE(group.propose(Op::kPut, put_request("x")).empty());
      group.cluster.world().run_for(10ms);
    }
    Machine& leader = *group.cluster.leader();
    const std::vector<Machine*> others = group.others(leader);
    Machine& next = others.front() == &slow ? *others.back() : *others.front();
    group.at(leader, [&](member::Node& node) { node.components().driver.transfer_leader(next.id()); });
    REQUIRE(group.cluster.world().run_while_not(kReadyWithin, [&] { return group.cluster.leader() == &next; }));
    group.settle();
    const base::Result<std::vector<std::string>> files = slow.disk().list(slow.config().snap_dir());
    REQUIRE(files.ok());
    for (const std::string& file : *files) {
      uint64_t term = 0, index = 0;
      if (std::sscanf(file.c_str(), "%16" SCNx64 "-%16" SCNx64 ".snap", &term, &index) == 2) snapshots[index] = term;
    }
  }
  CHECK(snapshots.size() > 5);
  for (const auto& [index, term] : snapshots) {
    CAPTURE(index);
    if (terms.contains(index)) CHECK(terms[index] == term);  // Not those of before we listened.
  }
}

TEST_CASE("rules: the log begins before the last snapshot that it knows of, whenever power is lost") {
  constexpr uint64_t kSegmentBytes = 8 << 10;
  constexpr int kCuts = 20;
  constexpr int64_t kSlowDisk = 200, kSlowStore = 10;  // times as long
  base::log::set_level(base::log::Level::kPanic);
  sim::Cluster cluster(7, 1);
  datadir::set_wal_segment_bytes_for_test(kSegmentBytes);
  Machine& machine = cluster.machine(0);
  machine.next_config().snapshot_count = 1;
  machine.next_config().max_wals = machine.next_config().max_snapshots = 1;
  int written = 0;
  const auto write_for = [&](base::Duration time) {
    for (base::Duration left = time; left > base::Duration(0); left -= 2ms) {
      cluster.at_once(machine, [&](member::Node& node) {
        const std::string value = std::to_string(++written) + std::string(kSegmentBytes / 2, 'x');
        node.requests().propose_own(Op::kPut, put_request(value).SerializeAsString(),
                                    std::make_unique<sim::ReplyWaiter>([](const Status&, int64_t, const std::string&) {}));
      });
      cluster.world().run_for(2ms);
    }
  };
  for (int cut = 0; cut < kCuts; ++cut) {
    cluster.start(machine);
    CAPTURE(cut);
    CAPTURE(cluster.failure());
    REQUIRE(cluster.world().run_while_not(kReadyWithin, [&] { return machine.serves(); }));
    // A snapshot is there before the disk has written down the one before it.
    machine.set_slowness(1, kSlowStore);
    write_for(100ms + cluster.world().random(200ms));
    machine.set_slowness(kSlowDisk, kSlowStore);
    write_for(100ms + cluster.world().random(900ms));
    machine.cut_power();
  }
  CHECK(cluster.failure().empty());
}

TEST_CASE("rules: with one member down, one that is up may not be removed") {
  Three group;
  Machine& down = group.follower();
  Machine& leader = *group.cluster.leader();
  const auto other = std::ranges::find_if(group.cluster.machines(),
                                          [&](const auto& one) { return one.get() != &down && one.get() != &leader; });
  group.cluster.world().run_for(kPatience);  // Connections count when they have lasted.
  down.kill();
  group.cluster.world().run_for(kPatience);
  const auto remove = [&](base::NodeId id) {
    std::string said = "nothing";
    group.at(leader, [&](member::Node& node) {
      node.components().reconfiguration.remove(id, [&said](const Status& status) { said = status.text(); }, nullptr);
    });
    group.cluster.world().run_for(1s);
    return said;
  };
  CHECK(remove((*other)->id()) == member::errors::unhealthy().text());
  CHECK(remove(down.id()).empty());
  // Who was removed while it was away hears of it when it comes back, also from members that were away since.
  group.settle();
  leader.kill();
  (*other)->kill();
  group.cluster.start(leader);
  group.cluster.start(**other);
  group.settle();
  group.cluster.start(down);
  CHECK(group.cluster.world().run_while_not(kReadyWithin, [&down] { return !down.up(); }));
}

TEST_CASE("rules: a change that the members refuse changes nothing for Raft either") {
  Three group;
  Machine& leader = *group.cluster.leader();
  const raft::ConfState before = leader.node().components().driver.conf_state();
  cluster::Member twin;
  twin.id = base::NodeId(99);
  twin.peer_urls = {group.follower().url()};
  twin.is_learner = true;
  std::string said = "nothing";
  group.cluster.world().run_for(kPatience);  // Connections count when they have lasted.
  group.at(leader, [&](member::Node& node) {
    node.components().reconfiguration.add(twin, [&said](const Status& status) { said = status.text(); }, nullptr);
  });
  group.cluster.world().run_for(1s);
  CHECK(said == member::errors::peer_urls_exist().text());
  for (const auto& machine : group.cluster.machines()) {
    CHECK(machine->node().components().driver.conf_state() == before);
  }
}

// The term is saved when somebody whose log is too old asks for the vote; the vote itself is not until it is given to another.
TEST_CASE("rules: a vote in a term that is known already is on disk before it leaves") {
  Three group;
  Machine& voter = group.follower();
  const base::NodeId first = group.cluster.leader()->id();
  const auto third = std::ranges::find_if(group.cluster.machines(),
                                          [&](const auto& one) { return one.get() != &voter && one->id() != first; });
  for (const auto& machine : group.cluster.machines()) {
    if (machine.get() != &voter) machine->kill();
  }
  group.cluster.world().run_for(kPatience);
  const base::Term term = voter.node().requests().term() + 5;
  const auto ask_for_vote = [&](base::NodeId candidate, bool good_log) {
    raft::Message m;
    m.type = raft::MessageType::kVote;
    m.from = candidate;
    m.to = voter.id();
    m.term = term;
    m.log_term = good_log ? term : base::Term(0);
    m.index = base::Index(good_log ? 1'000'000 : 0);
    m.context = "CampaignTransfer";
    voter.node().components().driver.on_messages({m});
  };
  bool given = false, answered = false;
  group.cluster.set_on_sent([&](base::NodeId from, const raft::Message& message) {
    if (from != voter.id() || message.type != raft::MessageType::kVoteResp || message.term != term) return;
    answered = true;
    if (message.reject || given) return;
    given = true;
    (void)group.cluster.world().after(1us, [&voter] { voter.cut_power(); });
  });
  group.at(voter, [&](member::Node&) { ask_for_vote((*third)->id(), false); });
  REQUIRE(answered);
  REQUIRE_FALSE(given);
  group.at(voter, [&](member::Node&) { ask_for_vote(first, true); });
  REQUIRE(given);
  REQUIRE_FALSE(voter.up());
  group.cluster.start(voter);
  group.cluster.world().run_for(100ms);
  const raft::HardState state = voter.node().components().driver.raft().hard_state();
  CHECK(state.term == term);
  CHECK(state.vote == first);
}

TEST_CASE("rules: who waits for a compaction hears of it when its rows are off the disk, and waits for no batch") {
  Three group;
  for (int i = 0; i < 50; ++i) REQUIRE(group.propose(Op::kPut, put_request("value " + std::to_string(i))).empty());
  group.cluster.world().run_for(1s);
  etcdserverpb::CompactionRequest compaction;
  Machine& leader = *group.cluster.leader();
  compaction.set_revision(leader.node().components().store.current_revision());
  REQUIRE(group.propose(Op::kCompaction, compaction).empty());
  // Together with writes that have just begun to wait for their batch.
  for (const uint64_t expected_rows : {2, 3}) {
    CAPTURE(expected_rows);
    REQUIRE(group.propose(Op::kPut, put_request("new")).empty());
    const base::Instant asked = group.cluster.world().now();
    base::Instant told = base::Instant::max();
    uint64_t rows = 0, left = 0;
    group.at(leader, [&](member::Node& node) {
      node.components().maintainer.when_compacted([&](const Status& status) {
        CHECK(status.ok());
        told = group.cluster.world().now();
        left = node.components().backend.pending_changes();
        CHECK(node.components().store.finished_compact_revision() == compaction.revision());
        const auto on_disk = node.components().backend.engine().iterate();
        for (on_disk->seek(storage::row_key(storage::Bucket::kKey, "")); on_disk->valid(); on_disk->next()) {
          if (on_disk->key() >= storage::bucket_end(storage::Bucket::kKey)) break;
          ++rows;
        }
      });
    });
    group.cluster.world().run_for(1s);
    REQUIRE(told < base::Instant::max());
    CHECK(told - asked < storage::BackendOptions().commit_interval / 2);
    CHECK(left == 0);
    CHECK(rows == expected_rows);
  }
}

TEST_CASE("rules: writes in flight count against the quota, and a refused write is not applied") {
  Three group;
  Machine& leader = *group.cluster.leader();
  constexpr int kWrites = 8;
  constexpr size_t kValueBytes = 8192;
  const std::string text = member::errors::no_space().to_string();
  group.cluster.world().run_for(1s);
  const uint64_t before = leader.node().db_size_in_use_bytes();
  for (const auto& machine : group.cluster.machines()) {
    machine->kill();
    machine->next_config().quota_backend_bytes = static_cast<int64_t>(before + (kWrites / 2) * kValueBytes);
    group.cluster.start(*machine);
  }
  group.settle();
  // All in one turn: none of them is on the disk when the last is applied.
  std::vector<std::string> said;
  std::vector<bool> told;
  for (int i = 0; i < kWrites; ++i) {
    etcdserverpb::PutRequest put = put_request(std::string(kValueBytes, static_cast<char>('a' + i)));
    put.set_key("key " + std::to_string(i));
    group.ask(*group.cluster.leader(), Op::kPut, put, [&](const sim::Answer& answer) {
      told.push_back(answer.kind == sim::Answer::kOk);
      said.push_back(answer.error);
    });
  }
  group.cluster.world().run_for(kPatience);
  REQUIRE(said.size() == kWrites);
  CHECK(std::ranges::count(told, true) > 0);
  CHECK(std::ranges::count(said, text) > kWrites / 2);  // Answers may overtake each other.
  CHECK(std::ranges::count(told, true) < kWrites / 2);
  for (const auto& machine : group.cluster.machines()) {
    CAPTURE(machine->number());
    CHECK(machine->node().components().alarms.all().size() == 1);
    CHECK(machine->node().components().alarms.all().contains({group.cluster.leader()->id(), member::AlarmType::kNoSpace}));
    CHECK(machine->node().components().store.current_revision() == 1 + std::ranges::count(told, true));
    CHECK(machine->node().components().store.current_revision() ==
          group.cluster.leader()->node().components().store.current_revision());
  }
  CHECK(group.propose(Op::kPut, put_request("x")) == text);
}

TEST_CASE("rules: a disk that has no room for a defragmentation ends it, and not the member") {
  Three group;
  for (int i = 0; i < 10; ++i) {
    REQUIRE(group.propose(Op::kPut, put_request(std::string(300'000, static_cast<char>('a' + i)))).empty());
  }
  Machine& leader = *group.cluster.leader();
  etcdserverpb::CompactionRequest compaction;
  compaction.set_revision(leader.node().components().store.current_revision());
  REQUIRE(group.propose(Op::kCompaction, compaction).empty());
  const uint64_t used = io::MemDisk::kDefaultCapacityBytes - *leader.disk().free_bytes("/");
  leader.disk().set_capacity(used + member::kDefragmentFreeBytesMin / 2);
  std::optional<base::Status> done;
  group.at(leader,
           [&](member::Node& node) { node.components().defragmenter.run([&done](const base::Status& how) { done = how; }); });
  group.cluster.world().run_for(kPatience);
  REQUIRE(done.has_value());
  CHECK(done->code() == base::Code::kResourceExhausted);
  CHECK(leader.up());
}

TEST_CASE("rules: an alarm that got lost on its way is raised again by the next write that is too much") {
  Three group;
  Machine& small = group.follower();
  small.kill();
  small.next_config().quota_backend_bytes = 1;
  group.cluster.start(small);
  group.settle();
  const auto raised = [&] { return !group.cluster.leader()->node().components().alarms.all().empty(); };
  for (const auto& machine : group.cluster.machines()) {
    if (machine.get() != &small) group.cluster.network().cut(small.id(), machine->id());
  }
  REQUIRE(group.propose(Op::kPut, put_request("a")).empty());
  REQUIRE(group.cluster.world().run_while_not(kReadyWithin,
                                              [&] { return small.node().components().quota.is_raising_alarm_for_test(); }));
  REQUIRE(group.cluster.world().run_while_not(kReadyWithin,
                                              [&] { return !small.node().components().quota.is_raising_alarm_for_test(); }));
  group.cluster.network().heal();
  group.settle();
  group.cluster.world().run_for(kPatience);
  CHECK_FALSE(raised());
  REQUIRE(group.propose(Op::kPut, put_request("b")).empty());
  CHECK(group.cluster.world().run_while_not(kReadyWithin, raised));
  CHECK(*group.cluster.leader()->node().components().alarms.all().begin() ==
        member::Alarm{small.id(), member::AlarmType::kNoSpace});
}

TEST_CASE("rules: whoever dies while a database is on its way to it, again and again, gets one in the end") {
  Three group;
  Machine& late = group.follower();
  late.kill();
  group.settle();
  group.write_a_lot();
  const auto cut = [] {
    const auto found = sim::probes().find("a database was cut on its way");
    return found == sim::probes().end() ? 0 : found->second;
  };
  const uint64_t before = cut();
  for (int i = 0; cut() - before < 2 * member::kSnapshotsInFlightMax; ++i) {
    REQUIRE(i < 200);
    group.cluster.start(late);
    // A transfer may take less than the interval at which run_while_not() polls.
    const raft::Raft& leader = group.cluster.leader()->node().components().driver.raft();
    const base::Instant deadline = group.cluster.world().now() + kReadyWithin;
    while (leader.peer(late.id()).value().flow != raft::Flow::kSnapshot) {
      REQUIRE((group.cluster.world().step() && group.cluster.world().now() < deadline));
    }
    late.kill();
    group.cluster.world().run_for(1s);
  }
  group.cluster.start(late);
  group.settle();
  CHECK(late.node().requests().applied_index() == group.cluster.leader()->node().requests().applied_index());
}

TEST_CASE("rules: a proposal whose time is over is told why, as etcd tells it") {
  using member::errors::deadline_exceeded, member::errors::timeout, member::errors::timeout_connection_lost,
      member::errors::timeout_leader_fail;
  struct Told {
    std::optional<std::string> error;
  };
  const auto ask = [](Three& group, Machine& machine) {
    auto told = std::make_shared<Told>();
    group.ask(machine, Op::kPut, put_request("x"),
              [told](const sim::Answer& answer) { told->error = answer.kind == sim::Answer::kOk ? "done" : answer.error; });
    group.cluster.world().run_for(1ms);
    return told;
  };
  SUBCASE("nobody led from beginning to end") {
    Three group;
    Machine& alone = group.follower();
    for (Machine* other : group.others(alone)) other->kill();
    group.cluster.world().run_for(5s);
    const auto told = ask(group, alone);
    group.cluster.world().run_for(kPatience);
    CHECK(told->error == deadline_exceeded().to_string());
  }
  SUBCASE("the leader stepped down meanwhile") {
    Three group;
    Machine& leader = *group.cluster.leader();
    for (Machine* other : group.others(leader)) other->pause();
    const auto told = ask(group, leader);
    group.cluster.world().run_for(kPatience);
    CHECK(told->error == timeout().to_string());
  }
  SUBCASE("it was given to a leader that another one followed") {
    Three group;
    Machine& leader = *group.cluster.leader();
    Machine& follower = group.follower();
    leader.pause();
    const auto told = ask(group, follower);
    // Soon after the next one leads, and not when the time of the request is over.
    const auto soon = follower.node().requests().request_timeout() / 2;
    REQUIRE(group.cluster.world().run_while_not(soon, [&told] { return told->error.has_value(); }));
    CHECK(told->error == timeout_leader_fail().to_string());
  }
  SUBCASE("the leader does not hear who asks") {
    Three group;
    group.cluster.world().run_for(kPatience);
    Machine& follower = group.follower();
    // From both, or the other follower would take over.
    for (const Machine* other : group.others(follower)) group.cluster.network().cut(follower.id(), other->id());
    const auto told = ask(group, follower);
    group.cluster.world().run_for(kPatience);
    CHECK(told->error == timeout_connection_lost().to_string());
  }
  SUBCASE("it takes its time, and nothing is wrong") {
    Three group;
    group.cluster.world().run_for(kPatience);
    Machine& leader = *group.cluster.leader();
    for (Machine* other : group.others(leader)) other->disk_worker().stall(2 * kPatience);
    const auto told = ask(group, leader);
    group.cluster.world().run_for(kPatience);
    CHECK(told->error == timeout().to_string());
  }
}

TEST_CASE("rules: a member that lags names a member that the leader has just added") {
  Three group;
  Machine& late = group.follower();
  group.cluster.world().run_for(kPatience);  // Connections count when they have lasted.
  group.cluster.network().cut(group.cluster.leader()->id(), late.id());
  cluster::Member added;
  added.id = base::NodeId(99);
  added.peer_urls = {"http://10.0.0.99:2380"};
  added.is_learner = true;
  std::string said = "nothing", answer;
  group.at(*group.cluster.leader(), [&](member::Node& node) {
    node.components().reconfiguration.add(added, [&said](const Status& status) { said = status.text(); }, nullptr);
  });
  REQUIRE(group.cluster.world().run_while_not(kReadyWithin, [&] { return said.empty(); }));
  REQUIRE(late.node().components().membership.find(added.id) == nullptr);
  rpc::HttpRequest request;
  request.method = "GET";
  request.target = "/members";
  request.headers.add("host", "sim");
  group.at(late, [&](member::Node&) { late.ask(request, [&answer](const rpc::HttpResponse& r) { answer = r.body; }); });
  group.cluster.network().heal();
  group.cluster.world().run_for(kPatience);
  CHECK(answer.find(added.peer_urls.front()) != std::string::npos);
}

TEST_CASE("rules: a received snapshot waits until the committed membership changes are applied") {
  Three group;
  Machine& late = group.follower();
  Machine& leader = *group.cluster.leader();
  group.cluster.world().run_for(kPatience);  // Connections count when they have lasted.
  const raft::ConfState three = leader.node().components().driver.conf_state();
  late.set_slowness(1, 100'000);  // Its engine gets nothing done, so it soon stops applying.
  while (!late.node().components().backend.must_wait()) {
    REQUIRE(group.propose(Op::kPut, put_request(std::string(1 << 20, 'x'))).empty());
    group.cluster.world().run_for(10ms);
  }
  cluster::Member added;
  added.id = base::NodeId(99);
  added.peer_urls = {"http://10.0.0.99:2380"};
  added.is_learner = true;
  group.at(leader, [&](member::Node& node) { node.components().reconfiguration.add(added, [](const Status&) {}, nullptr); });
  group.cluster.world().run_for(1s);
  REQUIRE(leader.node().components().membership.find(added.id) != nullptr);
  REQUIRE(late.node().components().membership.find(added.id) == nullptr);
  REQUIRE(late.node().requests().committed_index() == leader.node().requests().committed_index());
  // By the time of the snapshot it has been removed again.
  auto snapshot = std::make_shared<raft::Snapshot>();
  snapshot->index = late.node().requests().committed_index() + 100;
  snapshot->term = leader.node().requests().term();
  snapshot->conf_state = three;
  group.at(late, [&](member::Node& node) {
    raft::Message m;
    m.type = raft::MessageType::kSnap;
    m.from = leader.id();
    m.to = late.id();
    m.term = node.requests().term();
    m.snapshot = snapshot;
    CHECK(node.components().driver.step_snapshot(std::move(m)).ok());
  });
  REQUIRE_FALSE(late.node().requests().installing());
  CHECK(late.node().components().driver.conf_state() == three);
  while (!late.node().requests().installing()) REQUIRE(group.cluster.world().step());
  REQUIRE(late.node().components().membership.find(added.id) != nullptr);
  CHECK(late.node().components().driver.conf_state().learners == std::vector{added.id});
  CHECK(late.node().components().driver.raft().pending_snapshot()->conf_state == three);
}

TEST_CASE("rules: an entry that cannot be applied stops the member, which names it") {
  const auto old_request = [](const std::string& path, const std::string& value) {
    etcdserverpb::Request request;
    request.set_id(7);
    request.set_method("PUT");
    request.set_path(path);
    request.set_val(value);
    return request.SerializeAsString();
  };
  wire::RequestHeader header;
  header.id = 7;
  struct Row {
    const char* rule;
    std::string data, said;  // "": it goes on
  };
  for (const Row& row :
       {Row{"a put whose key is cut off", wire::encode_internal_request(header, Op::kPut, "\x0a\x05k"),
            "failed to unmarshal raft entry"},
        Row{"no message", "\x12\x02\x50", "failed to unmarshal raft entry"},
        Row{"a key of the old store", old_request("/0/keys/foo", "bar"), "unexpected non-metadata legacy v2 request"},
        Row{"the version, as members up to 3.5 tell it", old_request("/0/version", "3.5.0"), ""},
        Row{"a member's name, as they tell it", "", ""}}) {
    CAPTURE(row.rule);
    base::log::set_level(base::log::Level::kPanic);
    sim::Cluster cluster(7, 1);
    Machine& machine = cluster.machine(0);
    cluster.start(machine);
    REQUIRE(cluster.world().run_while_not(kReadyWithin, [&] { return machine.serves(); }));
    const bool renames = row.data.empty();
    const std::string attributes = "/0/members/" + base::hex(machine.id().value()) + "/attributes";
    const auto data = std::make_shared<const std::string>(renames ? old_request(attributes, R"({"name":"new"})") : row.data);
    const base::Index index = machine.node().requests().committed_index() + 1;
    cluster.at_once(machine, [&](member::Node& node) { CHECK(node.components().driver.propose(data).ok()); });
    cluster.world().run_for(1s);
    CAPTURE(cluster.failure());
    REQUIRE(machine.up() == row.said.empty());
    CHECK(cluster.failure().empty() == row.said.empty());
    if (machine.up()) {
      CHECK(machine.node().components().membership.cluster_version() == "3.7.0");
      CHECK((machine.node().components().membership.find(machine.id())->name == "new") == renames);
    } else {
      CHECK(cluster.failure().find(row.said) != std::string::npos);
      CHECK(cluster.failure().find("entry " + std::to_string(index.value()) + " ") != std::string::npos);
    }
  }
}
