// Three drivers in virtual time. Their state machine is a checksum of the applied entries, which is also their snapshot.
#include "member/replication/raft_driver.h"

#include <map>

#include "raft_internal.pb.h"
#include "storage/backend.h"
#include "storage/memory_engine.h"
#include "unit/member/fake_consensus.h"
#include "unit/member/replication_world.h"
#include "unit/quiet_log.h"

namespace replication_test {
namespace {

using base::NodeId;
using base::Result;
using base::Status;
using namespace std::chrono_literals;

constexpr uint64_t kNever = 1'000'000'000;  // as a limit

struct Group;

class FakeBody final : public peer::SnapshotBody {
 public:
  explicit FakeBody(Result<std::string> bytes) : bytes_(std::move(bytes)) {}
  void open(std::function<void(Result<uint64_t>)> done) override { done(uint64_t{1}); }
  void next(Done done) override { done(bytes_); }

 private:
  const Result<std::string> bytes_;
};

struct FakeTransport final : peer::Transport {
  FakeTransport(Group& all, NodeId id) : group(all), self(id) {}
  void start(peer::Events&) override {}
  void add_peer(NodeId, const std::vector<std::string>&) override {}
  void update_peer(NodeId, const std::vector<std::string>&) override {}
  void remove_peer(NodeId, bool) override {}
  void remove_all() override {}
  void send(std::vector<raft::Message> messages) override;
  void send_snapshot(raft::Message message, std::unique_ptr<peer::SnapshotBody> body) override;
  std::optional<base::Instant> active_since(NodeId id) const override;
  size_t active_peers() const override { return 2; }
  void stop(std::function<void()>) override {}

  Group& group;
  const NodeId self;
};

struct Replica {
  Replica(Group& group, Time& shared_time, NodeId id, uint64_t segment_bytes)
      : time(shared_time), transport(group, id), machine(time, id.value(), &transport), membership(backend, id, 1, 1) {
    machine.config.snapshot_count = 20;
    machine.config.snapshot_catchup_entries = 5;
    machine.config.max_wals = 1;
    datadir::DataDir data;
    data.wal = machine.create_wal(segment_bytes);
    for (uint64_t number = 1; number <= 3; ++number) {
      cluster::Member& member = data.bootstrap_members.emplace_back();
      member.id = NodeId(number);
      member.peer_urls = {"http://member:" + std::to_string(number)};
    }
    REQUIRE(driver.start(data, base::Index(0), base::Term(0), {}).ok());
    driver.start_peers();
    tick();
  }
  void tick() {
    driver.tick();
    if (!installing && driver.applied() <= driver.saved()) {
      const auto commit = [this, index = driver.applied(), term = driver.applied_term()] { driver.on_durable(index, term); };
      commit_time > 0ms ? (void)time.loop.after(commit_time, commit) : commit();
    }
    time.loop.after(100ms, [this] { tick(); });
  }
  void shrink_disk(uint64_t bytes) {
    machine.disk.set_capacity(bytes);
    // The .snap files are nearly as large as the segments of these tests.
    after_turn = [this] { (void)storage::SnapDir(machine.disk, machine.config.snap_dir()).purge(1); };
    driver.purge_wal();
    time.run_for(100ms);
  }
  void apply(const raft::Entry& entry);
  raft::ConfChange apply_conf_change(const raft::Entry& entry);
  Result<std::unique_ptr<peer::SnapshotBody>> open_snapshot() const;
  void install_snapshot(const raft::Snapshot& snapshot, std::string path, std::function<void()> done);

  Time& time;
  FakeTransport transport;
  Machine machine;
  storage::MemoryEngine engine;
  storage::Backend backend{engine};
  cluster::Membership membership;
  member::FakeConsensus consensus;
  member::RaftDriver driver{{.config = machine.config,
                             .environment = machine.environment,
                             .membership = membership,
                             .consensus = consensus,
                             .canonicalize = [](raft::Entry&) { return true; },
                             .apply = std::bind_front(&Replica::apply, this),
                             .apply_conf_change = std::bind_front(&Replica::apply_conf_change, this),
                             .save_conf_state = [](const raft::ConfState&) {},
                             .store_is_full = [this] { return store_is_full; },
                             .must_pause_entry = [] { return false; },
                             .store_bytes = [] { return uint64_t{0}; },
                             .open_snapshot = std::bind_front(&Replica::open_snapshot, this),
                             .install_snapshot = std::bind_front(&Replica::install_snapshot, this),
                             .on_leader_change = [](NodeId, NodeId) {},
                             .on_read_state = [](std::string_view, base::Index) {},
                             .on_saved = [] {},
                             .on_removed = [] {},
                             .after_turn = [this] { after_turn(); }}};
  uint64_t checksum = 0, received_checksum = 0;
  bool cut_off = false, installing = false, rejects_snapshots = false;
  bool store_is_full = false;
  base::Duration commit_time = 0ms;
  std::function<void()> after_turn = [] {};
  Status read_error;
  int snapshots_sent = 0, snapshots_installed = 0;
  std::vector<size_t> proposals_sent, appends_sent;  // the number of entries in each message
};

struct Group {
  explicit Group(uint64_t log_bytes_max = 40'000, uint64_t snapshot_after_bytes = 10'000,
                 uint64_t segment_bytes = kSegmentBytes) {
    member::set_log_limits_for_test(member::LogLimits{.kept_bytes_max = 20'000,
                                                      .follower_kept_bytes = 0,
                                                      .bytes_max = log_bytes_max,
                                                      .snapshot_after_bytes = snapshot_after_bytes,
                                                      .catch_up_read_bytes = 4000});
    for (uint64_t number = 1; number <= 3; ++number) {
      replicas.try_emplace(NodeId(number), *this, time, NodeId(number), segment_bytes);
    }
    member::set_log_limits_for_test({});
    REQUIRE(time.run_until([this] { return leader() != nullptr; }));
    time.run_for(1s);
  }
  Replica* leader() {
    for (auto& [id, replica] : replicas) {
      if (replica.driver.leads()) return &replica;
    }
    return nullptr;
  }
  void write(int count) {
    for (int i = 0; i < count; ++i) {
      REQUIRE(leader() != nullptr);
      REQUIRE(leader()->driver.propose(entry_at(0, 0, 500 + time.rng.below(100)).data).ok());
      time.run_for(10ms);
    }
  }
  // A commit takes as long as 30 writes, and the number of entries triggers no snapshot.
  void slow_down_stores() {
    for (auto& [id, replica] : replicas) {
      replica.machine.config.snapshot_count = kNever;
      replica.commit_time = 300ms;
    }
  }
  // Cuts a follower off until the leader has dropped the entries that it needs next.
  Replica& leave_behind() {
    Replica& follower = replicas.at(leader() == &replicas.begin()->second ? NodeId(2) : NodeId(1));
    follower.cut_off = true;
    write(100);
    REQUIRE(leader()->driver.log().first_index() > follower.driver.saved() + 1);
    follower.cut_off = false;
    return follower;
  }
  bool converges() {
    return time.run_until([this] {
      return leader() != nullptr && std::ranges::all_of(replicas, [this](const auto& pair) {
               return pair.second.checksum == leader()->checksum &&
                      pair.second.driver.applied() == leader()->driver.committed();
             });
    });
  }

  SilentLog silent;
  Time time;
  std::map<NodeId, Replica> replicas;
  base::Duration transfer_time = 10ms;
};

std::optional<base::Instant> FakeTransport::active_since(NodeId id) const {
  if (group.replicas.at(self).cut_off || group.replicas.at(id).cut_off) return std::nullopt;
  return base::Instant();
}

void FakeTransport::send(std::vector<raft::Message> messages) {
  for (raft::Message& message : messages) {
    if (!reaches(message.to)) continue;
    Replica& sender = group.replicas.at(self);
    if (message.type == raft::MessageType::kProp) sender.proposals_sent.push_back(message.entries.size());
    if (message.type == raft::MessageType::kApp && !message.entries.empty()) {
      sender.appends_sent.push_back(message.entries.size());
    }
    group.time.loop.after(1ms, [this, message] { group.replicas.at(message.to).driver.on_messages({message}); });
  }
}

void FakeTransport::send_snapshot(raft::Message message, std::unique_ptr<peer::SnapshotBody> body) {
  ++group.replicas.at(self).snapshots_sent;
  body->next([this, message](const Result<std::string>& bytes) {
    group.time.loop.after(group.transfer_time, [this, message, bytes] {
      Replica& follower = group.replicas.at(message.to);
      bool sent = bytes.ok() && !follower.rejects_snapshots;
      if (sent) {
        follower.received_checksum = std::stoull(*bytes);
        sent = follower.driver.step_snapshot(message).ok();
      }
      group.replicas.at(self).driver.on_snapshot_sent(message.to, sent);
    });
  });
}

void Replica::apply(const raft::Entry& entry) {
  checksum = checksum * 1'000'003 + entry.index.value() * 1000 + entry.payload().size();
}

raft::ConfChange Replica::apply_conf_change(const raft::Entry& entry) {
  const raft::ConfChange change = raft::decode_conf_change(entry.payload()).value();
  membership.apply(change);
  return change;
}

Result<std::unique_ptr<peer::SnapshotBody>> Replica::open_snapshot() const {
  Result<std::string> bytes = std::to_string(checksum);
  if (!read_error.ok()) bytes = read_error;
  return std::unique_ptr<peer::SnapshotBody>(std::make_unique<FakeBody>(std::move(bytes)));
}

// Takes several heartbeats, during which the follower acknowledges nothing.
void Replica::install_snapshot(const raft::Snapshot&, std::string, std::function<void()> done) {
  installing = true;
  time.loop.after(500ms, [this, received = received_checksum, done = std::move(done)] {
    checksum = received;
    installing = false;
    ++snapshots_installed;
    done();
  });
}

TEST_CASE("raft driver: the requests of consecutive turns travel in one message, and a lone one does not wait") {
  Group group;
  Replica& leader = *group.leader();
  Replica& follower = group.replicas.at(&leader == &group.replicas.begin()->second ? NodeId(2) : NodeId(1));
  const auto request = [&follower] {
    follower.driver.propose_or_hold(1, std::make_shared<std::string>(), [] { return true; });
  };
  leader.appends_sent.clear();
  group.time.loop.post([&] {
    group.time.loop.post(request);
    request();
    request();
  });
  group.time.run_for(50ms);
  CHECK(follower.proposals_sent == std::vector<size_t>{3});
  CHECK(leader.appends_sent == std::vector<size_t>{3, 3});

  request();
  group.time.run_for(member::kBatchTimeMax / 10);
  CHECK(follower.proposals_sent == std::vector<size_t>{3, 1});
}

TEST_CASE("raft driver: a batch that no leader can take is held, not lost") {
  Group group;
  Replica& follower = group.replicas.at(group.leader() == &group.replicas.begin()->second ? NodeId(2) : NodeId(1));
  const base::Index before = follower.driver.applied();
  for (const uint64_t id : {7, 8}) follower.driver.propose_or_hold(id, std::make_shared<std::string>(), [] { return true; });
  CHECK(follower.driver.held_requests() == std::unordered_set<uint64_t>{7, 8});
  follower.cut_off = true;
  group.time.run_for(10ms);
  CHECK(follower.driver.held_requests() == std::unordered_set<uint64_t>{7, 8});
  follower.cut_off = false;
  follower.driver.release_proposals();
  group.time.run_for(500ms);
  CHECK(follower.driver.applied() == before + 2);
}

TEST_CASE("raft driver: proposals are applied by every member") {
  Group group;
  const base::Index before = group.leader()->driver.applied();
  group.write(50);
  CHECK(group.converges());
  CHECK(group.leader()->driver.applied() == before + 50);
}

TEST_CASE("raft driver: one snapshot is enough although the log in memory moves on during the transfer") {
  Group group;
  group.transfer_time = 3s;
  Replica& follower = group.leave_behind();
  group.write(250);
  Replica& leader = *group.leader();
  CHECK(leader.driver.log().size_bytes() < 40'000);
  CHECK(leader.machine.wal_segments() > 6);
  group.write(500);
  CHECK(follower.driver.applied() + 5 > leader.driver.committed());
  CHECK(group.converges());
  CHECK(leader.snapshots_sent == 1);
  CHECK(follower.snapshots_installed == 1);
  CHECK(leader.machine.wal_segments() <= 4);
}

TEST_CASE("raft driver: a follower whose store stalls takes no more than its log holds, and catches up from the WAL") {
  Group group;
  Replica& leader = *group.leader();
  Replica& follower = group.replicas.at(&leader == &group.replicas.begin()->second ? NodeId(2) : NodeId(1));
  follower.store_is_full = true;
  group.write(300);
  CHECK(follower.driver.log().size_bytes() < 41'000);
  CHECK(leader.driver.log().size_bytes() < 41'000);
  CHECK(leader.driver.log().first_index() > follower.driver.saved() + 1);
  follower.store_is_full = false;
  CHECK(group.converges());
  CHECK(leader.snapshots_sent == 0);
}

TEST_CASE("raft driver: a leader whose store stalls holds forwarded proposals until its log has room") {
  Group group;
  Replica& leader = *group.leader();
  Replica& follower = group.replicas.at(&leader == &group.replicas.begin()->second ? NodeId(2) : NodeId(1));
  const base::Index before = leader.driver.applied();
  leader.store_is_full = true;
  leader.after_turn = [&leader] { leader.driver.release_proposals(); };
  etcdserverpb::InternalRaftRequest put;
  put.mutable_header()->set_id(1);
  put.mutable_put()->set_key(std::string(500, 'k'));
  for (int i = 0; i < 150; ++i) {
    REQUIRE(follower.driver.propose(std::make_shared<const std::string>(put.SerializeAsString())).ok());
    group.time.run_for(5ms);
  }
  CHECK(!leader.driver.has_room());
  CHECK(leader.driver.log().size_bytes() < 42'000);
  leader.store_is_full = false;
  CHECK(group.time.run_until([&] { return follower.driver.applied() == before + 150; }));
  CHECK(group.converges());
}

TEST_CASE("raft driver: the backup keeps the WAL, but neither entries in memory nor a snapshot from being taken") {
  Group group;
  Replica& leader = *group.leader();
  leader.driver.retain_wal_after(leader.driver.applied());
  group.write(250);
  CHECK(leader.driver.log().size_bytes() < 20'000);
  CHECK(leader.driver.log().first_index() + 40 > leader.driver.applied());
  CHECK(leader.machine.wal_segments() > 6);
}

TEST_CASE("raft driver: new reasons for a snapshot do not postpone the one that waits for a slow store") {
  Group group(kNever);
  group.slow_down_stores();
  for (int round = 0; round < 30; ++round) {
    group.write(10);
    for (auto& [id, replica] : group.replicas) replica.driver.force_snapshot(replica.driver.applied());
  }
  for (auto& [id, replica] : group.replicas) CHECK(replica.driver.log().first_index() + 150 > replica.driver.applied());
}

TEST_CASE("raft driver: on a disk for two WAL segments, a flood waits until the older one is recycled") {
  constexpr uint64_t kLargeSegmentBytes = 16 * kSegmentBytes;
  Group group(kNever, kNever, kLargeSegmentBytes);
  group.slow_down_stores();
  for (auto& [id, replica] : group.replicas) replica.shrink_disk(kLargeSegmentBytes * 11 / 4);
  const base::Index before = group.leader()->driver.applied();
  for (int written = 0; written < 400; ++written) {
    REQUIRE(group.time.run_until([&group] { return group.leader()->driver.has_room(); }));
    REQUIRE(group.leader()->driver.propose(entry_at(0, 0, 8000).data).ok());
    group.time.run_for(100us);  // A message for each, because a real one is much smaller than a segment.
  }
  CHECK(group.time.run_until([&] { return group.leader()->driver.applied() == before + 400; }));
  CHECK(group.converges());
}

TEST_CASE("raft driver: a follower with a short disk takes no entries until its old WAL segment is recycled") {
  Group group(kNever, kNever);
  group.slow_down_stores();
  Replica& follower = group.replicas.at(group.leader() == &group.replicas.begin()->second ? NodeId(2) : NodeId(1));
  follower.shrink_disk(4 * kSegmentBytes);
  follower.store_is_full = true;
  group.write(50);
  CHECK(follower.driver.saved() + 10 < group.leader()->driver.saved());
  follower.store_is_full = false;
  CHECK(group.converges());
}

TEST_CASE("raft driver: writes do not wait for the WAL if") {
  Group group(kNever, kNever);
  group.slow_down_stores();
  Replica& leader = *group.leader();
  base::Duration pause = 10ms;
  int count = 100;
  SUBCASE("its disk has room") { leader.driver.purge_wal(); }
  SUBCASE("the snapshot keeps up") {
    leader.shrink_disk(4 * kSegmentBytes);
    pause = 200ms;
  }
  SUBCASE("no snapshot can be saved, so that deletes still get through") {
    group.write(45);
    REQUIRE(leader.machine.wal_segments() == 2);
    leader.machine.disk.set_capacity(0);
    leader.driver.purge_wal();
    group.time.run_for(1s);
    count = 5;
  }
  for (int i = 0; i < count; ++i) {
    CHECK(leader.driver.has_room());
    group.write(1);
    group.time.run_for(pause);
  }
  CHECK(group.converges());
}

TEST_CASE("raft driver: a follower gets a second snapshot if the WAL cannot serve it") {
  Group group;
  group.transfer_time = 3s;
  Replica& follower = group.leave_behind();
  group.write(250);
  Machine& machine = group.leader()->machine;
  const std::string dir = machine.config.effective_wal_dir();
  const std::vector<std::string> names = machine.disk.list(dir).value();
  const auto oldest = std::ranges::find_if(names, [](const std::string& name) { return name.ends_with(".wal"); });
  machine.disk.damage_for_test(io::join(dir, *(oldest + 2)), 8000, 1);
  CHECK(group.converges());
  CHECK(follower.snapshots_installed == 2);
}

TEST_CASE("raft driver: the WAL is not kept for a follower that stays silent after its snapshot") {
  Group group;
  Replica& follower = group.leave_behind();
  REQUIRE(group.time.run_until([&] { return follower.installing; }));
  follower.cut_off = true;
  group.write(250);
  CHECK(group.leader()->machine.wal_segments() > 6);
  group.time.run_for(member::kCatchUpSilenceMax + 3s);
  CHECK(group.leader()->machine.wal_segments() <= 4);
  follower.cut_off = false;
  CHECK(group.converges());
}

TEST_CASE("raft driver: a leader that cannot read its store reports that, and does not try again at once") {
  Group group;
  Replica& first = *group.leader();
  SUBCASE("corrupt data") { first.read_error = Status(base::Code::kDataLoss, "checksum mismatch"); }
  SUBCASE("an I/O error, which may be temporary") { first.read_error = Status(base::Code::kInternal, "input/output error"); }
  const Replica& follower = group.leave_behind();
  REQUIRE(group.time.run_until([&first] { return first.driver.is_store_unreadable(); }));
  group.time.run_for(5s);
  const std::vector<raft::PeerStatus> peers = first.driver.raft().peers();
  first.driver.transfer_leader(std::ranges::max(peers, {}, &raft::PeerStatus::match).id);
  CHECK(group.converges());
  CHECK(group.leader() != &first);
  CHECK(first.snapshots_sent == 1);
  CHECK(follower.snapshots_installed == 1);
}

TEST_CASE("raft driver: failed snapshots are retried with backoff") {
  Group group;
  Replica& follower = group.leave_behind();
  follower.rejects_snapshots = true;
  group.time.run_for(20s);
  CHECK(group.leader()->snapshots_sent < 30);  // without backoff: one per heartbeat, 200
  follower.rejects_snapshots = false;
  CHECK(group.converges());
}

}  // namespace
}  // namespace replication_test
