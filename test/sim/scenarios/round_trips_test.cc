// What each kind of request costs in a cluster of three, counted in round trips between members (R) and WAL syncs (S) that
// happen one after the other. Only those two take time here, so a latency is an exact sum of them. Authentication is on, and
// the caller is not root.
#include <doctest/doctest.h>

#include <algorithm>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "member/replication/raft_driver.h"
#include "net/spawn.h"
#include "sim/harness/three.h"
#include "sim/harness/users.h"
#include "v3lock.pb.h"

namespace {

using base::Duration;
using sim::Machine;
using namespace std::chrono_literals;

constexpr Duration kRoundTrip = 100ms, kSync = 7ms;
constexpr int64_t kFirstLease = 1;

// Such as "2 R + 1 S".
std::string describe_cost(Duration latency) {
  const int64_t halves = latency / (kRoundTrip / 2);
  const Duration rest = latency % (kRoundTrip / 2);
  const Duration unexplained = rest % kSync;
  return std::to_string(halves / 2) + (halves % 2 == 1 ? ".5" : "") + " R + " + std::to_string(rest / kSync) + " S" +
         (unexplained < 100us ? "" : " + " + std::to_string(unexplained / 1us) + " us");
}

class ZoneGroup : public sim::Three {
 public:
  // The times at which a call got its responses.
  using Responses = std::shared_ptr<std::vector<base::Instant>>;

  ZoneGroup() {
    REQUIRE(sim::enable_users(cluster));
    add_user();
    for (int64_t id = kFirstLease; id < kFirstLease + 9; ++id) {
      etcdserverpb::LeaseGrantRequest grant;
      grant.set_id(id);
      grant.set_ttl(1000);
      as_root("Lease/LeaseGrant", grant);
    }
    cluster.network().set_fixed_delay(kRoundTrip / 2);
    for (const auto& machine : cluster.machines()) {
      machine->helper_worker().set_cost([] { return Duration(0); });
      // A WAL batch is one write. A second change of the disk is its sync.
      machine->disk_worker().set_around([this, disk = &machine->disk()] { changes_before_ = disk->changes(); }, nullptr);
      machine->disk_worker().set_cost(
          [this, disk = &machine->disk()] { return disk->changes() - changes_before_ > 1 ? kSync : Duration(0); });
    }
    rest();
  }

  // Starts a call as the user, with one request or with a stream of them.
  Responses start(Machine& machine, const std::string& path, const google::protobuf::Message& request) {
    const auto responses = std::make_shared<std::vector<base::Instant>>();
    const auto done = [this, responses](const base::Status& status, int64_t, const std::string&) {
      CHECK(status.to_string() == base::Status().to_string());
      responses->push_back(cluster.world().now());
    };
    machine.serve(path, request.SerializeAsString(), user(), done);
    return responses;
  }
  Responses start_stream(Machine& machine, const std::string& path, std::vector<std::string> requests) {
    const auto responses = std::make_shared<std::vector<base::Instant>>();
    net::spawn(machine.io().get_executor(), "test",
               exchange(machine.calls().open(path, user()), std::move(requests), responses));
    return responses;
  }
  // From `began` to response number `count`.
  std::string cost(base::Instant began, const Responses& responses, size_t count = 1) {
    run_until([&] { return responses->size() >= count || cluster.world().now() > began + sim::kPatience; });
    REQUIRE(responses->size() >= count);
    return describe_cost((*responses)[count - 1] - began);
  }
  std::string cost(Machine& machine, const std::string& path, const google::protobuf::Message& request) {
    rest();
    const base::Instant began = cluster.world().now();
    return cost(began, start(machine, path, request));
  }
  void run_for(Duration span) {
    const auto is_over = std::make_shared<bool>(false);
    (void)cluster.world().after(span, [is_over] { *is_over = true; });
    run_until([&is_over] { return *is_over; });
  }
  void rest() { run_for(1s); }

 private:
  static rpc::LocalCaller user() {
    rpc::LocalCaller caller;
    caller.tls_common_name = "ann";
    return caller;
  }
  // Runs the members' coroutines between the simulator's events.
  void run_until(const std::function<bool()>& condition) {
    for (;;) {
      for (const auto& machine : cluster.machines()) {
        machine->io().restart();
        machine->io().poll();
      }
      if (condition()) return;
      REQUIRE(cluster.world().step());
    }
  }
  asio::awaitable<void> exchange(std::shared_ptr<rpc::LocalStream> stream, std::vector<std::string> requests,
                                 Responses responses) {
    for (std::string& request : requests) (void)co_await stream->send(std::move(request));
    stream->close_send();
    for (;;) {
      const std::optional<std::string> response = co_await stream->receive();
      if (!response) break;
      responses->push_back(cluster.world().now());
    }
    CHECK(stream->status().ok());
  }
  void as_root(const std::string& method, const google::protobuf::Message& request) {
    std::optional<base::Status> result;
    cluster.leader()->serve("/etcdserverpb." + method, request.SerializeAsString(), sim::as_root(),
                            [&result](const base::Status& status, int64_t, const std::string&) { result = status; });
    run_until([&result] { return result.has_value(); });
    REQUIRE(result->ok());
  }
  void add_user() {
    etcdserverpb::AuthRoleAddRequest role;
    role.set_name("r");
    as_root("Auth/RoleAdd", role);
    etcdserverpb::AuthRoleGrantPermissionRequest permission;
    permission.set_name("r");
    permission.mutable_perm()->set_permtype(authpb::Permission::READWRITE);
    permission.mutable_perm()->set_key("k");
    permission.mutable_perm()->set_range_end("l");
    as_root("Auth/RoleGrantPermission", permission);
    etcdserverpb::AuthUserAddRequest ann;
    ann.set_name("ann");
    ann.set_password("secret");
    as_root("Auth/UserAdd", ann);
    etcdserverpb::AuthUserGrantRoleRequest grant;
    grant.set_user("ann");
    grant.set_role("r");
    as_root("Auth/UserGrantRole", grant);
  }

  uint64_t changes_before_ = 0;  // of the disk whose work is running
};

}  // namespace

// A login reads the current password before it writes its token to the log, where Go members learn of it.
TEST_CASE("round trips: each kind of call, at the leader and at a follower") {
  etcdserverpb::PutRequest put;
  put.set_key("k");
  put.set_lease(kFirstLease);
  etcdserverpb::RangeRequest get, local_get;
  get.set_key("k");
  local_get.set_key("k");
  local_get.set_serializable(true);
  etcdserverpb::TxnRequest writing_txn, reading_txn;
  writing_txn.add_compare()->set_key("k");
  *writing_txn.add_success()->mutable_request_put() = put;
  *writing_txn.add_failure()->mutable_request_put() = put;
  *reading_txn.add_success()->mutable_request_range() = get;
  etcdserverpb::LeaseGrantRequest grant;
  grant.set_ttl(1000);
  etcdserverpb::LeaseTimeToLiveRequest time_to_live;
  time_to_live.set_id(kFirstLease);
  etcdserverpb::AuthenticateRequest login;
  login.set_name("ann");
  login.set_password("secret");

  struct Row {
    std::string name, method;
    const google::protobuf::Message& request;
    std::string at_leader, at_follower;
    uint64_t syncs;  // of each member's WAL
  };
  ZoneGroup group;
  for (const Row& row :
       {Row{"put", "KV/Put", put, "1 R + 1 S", "1 R + 1 S", 1}, Row{"get", "KV/Range", get, "1 R + 0 S", "1 R + 0 S", 0},
        Row{"serializable get", "KV/Range", local_get, "0 R + 0 S", "0 R + 0 S", 0},
        Row{"writing Txn", "KV/Txn", writing_txn, "1 R + 1 S", "1 R + 1 S", 1},
        Row{"reading Txn", "KV/Txn", reading_txn, "1 R + 0 S", "1 R + 0 S", 0},
        Row{"lease grant", "Lease/LeaseGrant", grant, "1 R + 1 S", "1 R + 1 S", 1},
        Row{"time to live", "Lease/LeaseTimeToLive", time_to_live, "0 R + 0 S", "1 R + 0 S", 0},
        Row{"login", "Auth/Authenticate", login, "2 R + 1 S", "3 R + 1 S", 1}}) {
    for (Machine* machine : {group.cluster.leader(), &group.follower()}) {
      const bool is_leader = machine->node().requests().is_leader();
      CAPTURE(row.name);
      CAPTURE(is_leader);
      const auto wal_syncs = [&group] {
        uint64_t sum = 0;
        for (const auto& one : group.cluster.machines())
          sum += one->node().components().environment.metrics.wal_fsync_duration.count();
        return sum;
      };
      const uint64_t before = wal_syncs();
      CHECK(group.cost(*machine, "/etcdserverpb." + row.method, row.request) == (is_leader ? row.at_leader : row.at_follower));
      group.rest();
      CHECK(wal_syncs() - before == 3 * row.syncs);
    }
  }
}

TEST_CASE("round trips: a read does not wait for the round of an earlier one") {
  ZoneGroup group;
  etcdserverpb::RangeRequest get;
  get.set_key("k");
  for (Machine* machine : {group.cluster.leader(), &group.follower()}) {
    std::vector<std::pair<base::Instant, ZoneGroup::Responses>> reads;
    for (int i = 0; i < 20; ++i) {
      reads.emplace_back(group.cluster.world().now(), group.start(*machine, "/etcdserverpb.KV/Range", get));
      group.run_for(3ms);
    }
    for (const auto& [began, responses] : reads) CHECK(group.cost(began, responses) == "1 R + 0 S");
  }
}

TEST_CASE("round trips: reads beside writes at a follower") {
  ZoneGroup group;
  etcdserverpb::PutRequest put;
  put.set_key("k");
  etcdserverpb::RangeRequest get;
  get.set_key("k");
  std::vector<std::pair<base::Instant, ZoneGroup::Responses>> reads;
  for (int i = 0; i < 30; ++i) {
    (void)group.start(group.follower(), "/etcdserverpb.KV/Put", put);
    for (const auto& machine : group.cluster.machines()) {
      reads.emplace_back(group.cluster.world().now(), group.start(*machine, "/etcdserverpb.KV/Range", get));
    }
    group.run_for(11ms);
  }
  group.rest();
  for (const auto& [began, responses] : reads) CHECK(group.cost(began, responses) == "1 R + 0 S");
}

// The follower answers half a round trip before the leader learns of the commit.
TEST_CASE("round trips: the leader shows at once what a follower has acknowledged") {
  ZoneGroup group;
  const auto ask_leader = [&group](const std::string& method, const google::protobuf::Message& request) {
    const auto response = std::make_shared<std::string>();
    group.cluster.leader()->serve("/etcdserverpb." + method, request.SerializeAsString(), sim::as_root(),
                                  [response](const base::Status&, int64_t, const std::string& body) { *response = body; });
    return response;
  };
  etcdserverpb::PutRequest put;
  put.set_key("key-of-the-lease");
  put.set_lease(kFirstLease);
  (void)group.cost(group.follower(), "/etcdserverpb.KV/Put", put);
  etcdserverpb::RangeRequest get;
  get.set_key(put.key());
  etcdserverpb::LeaseTimeToLiveRequest time_to_live;
  time_to_live.set_id(kFirstLease);
  time_to_live.set_keys(true);
  const auto range = ask_leader("KV/Range", get), keys = ask_leader("Lease/LeaseTimeToLive", time_to_live);

  etcdserverpb::LeaseGrantRequest grant;
  grant.set_ttl(1000);
  (void)group.cost(group.follower(), "/etcdserverpb.Lease/LeaseGrant", grant);
  const auto list = ask_leader("Lease/LeaseLeases", etcdserverpb::LeaseLeasesRequest());
  group.rest();
  CHECK(range->find(put.key()) != std::string::npos);
  CHECK(keys->find(put.key()) != std::string::npos);
  etcdserverpb::LeaseLeasesResponse leases;
  REQUIRE(leases.ParseFromString(*list));
  CHECK(leases.leases_size() == 10);
}

TEST_CASE("round trips: only calls that read the leader's own state wait for a promise") {
  ZoneGroup group;
  etcdserverpb::PutRequest put;
  put.set_key("k");
  etcdserverpb::RangeRequest get;
  get.set_key("k");
  get.set_serializable(true);
  Machine& leader = *group.cluster.leader();
  const auto cost_now = [&](const std::string& method, const google::protobuf::Message& request) {
    const base::Instant began = group.cluster.world().now();
    return group.cost(began, group.start(leader, "/etcdserverpb.KV/" + method, request));
  };
  (void)group.cost(group.follower(), "/etcdserverpb.KV/Put", put);
  CHECK(cost_now("Put", put) == "1 R + 1 S");
  (void)group.cost(group.follower(), "/etcdserverpb.KV/Put", put);
  CHECK(cost_now("Range", get) == "0.5 R + 0 S");

  // A promise that cannot be committed delays only the first calls.
  for (Machine* other : group.others(leader)) other->disk_worker().set_cost([] { return Duration(1h); });
  group.follower().serve("/etcdserverpb.KV/Put", put.SerializeAsString(), sim::as_root(),
                         [](const base::Status&, int64_t, const std::string&) {});
  group.run_for(kRoundTrip);
  REQUIRE(leader.node().requests().has_open_promise());
  const ZoneGroup::Responses first = group.start(leader, "/etcdserverpb.KV/Range", get);
  group.rest();
  CHECK(first->size() == 1);
  CHECK(cost_now("Range", get) == "0 R + 0 S");
}

TEST_CASE("round trips: a wait for a promise ends before the next entry is applied") {
  ZoneGroup group;
  member::Node& leader = group.cluster.leader()->node();
  etcdserverpb::PutRequest put;
  put.set_key("k");
  // The acknowledgements of the first write are lost, so the leader commits both at once.
  const base::Index promised = leader.requests().applied_index() + 1;
  group.cluster.network().set_loss(
      [promised](const raft::Message& m) { return m.type == raft::MessageType::kAppResp && m.index == promised; });
  (void)group.cost(group.follower(), "/etcdserverpb.KV/Put", put);
  base::Index applied, committed;
  leader.requests().after_promise([&] {
    applied = leader.requests().applied_index();
    committed = leader.requests().committed_index();
  });
  (void)group.start(*group.cluster.leader(), "/etcdserverpb.KV/Put", put);
  group.rest();
  CHECK(applied == promised);
  CHECK(committed == promised + 1);
}

TEST_CASE("round trips: a follower acknowledges nothing that only one member has synced") {
  static constexpr Duration kSlowSync = 5 * kRoundTrip;
  for (const bool is_leader_fast : {true, false}) {
    CAPTURE(is_leader_fast);
    ZoneGroup group;
    const Machine* fast = is_leader_fast ? group.cluster.leader() : &group.follower();
    for (const auto& machine : group.cluster.machines()) {
      if (machine.get() != fast) machine->disk_worker().set_cost([] { return kSlowSync; });
    }
    etcdserverpb::PutRequest put;
    put.set_key("k");
    const ZoneGroup::Responses responses = group.start(group.follower(), "/etcdserverpb.KV/Put", put);
    group.run_for(kSlowSync);
    CHECK(responses->empty());
    group.rest();
    CHECK(responses->size() == 1);
  }
}

TEST_CASE("round trips: a read waits for no entry that is promised, unless a follower has it") {
  ZoneGroup group;
  Machine &leader = *group.cluster.leader(), &writer = group.follower();
  bool holds_back_entries = true;
  group.cluster.network().set_before_sending([&](std::vector<raft::Message>& messages) {
    std::erase_if(messages, [&](const raft::Message& message) {
      if (message.type == raft::MessageType::kApp) return holds_back_entries || message.to != writer.id();
      return message.type == raft::MessageType::kAppResp && !message.reject && !holds_back_entries;
    });
  });
  etcdserverpb::PutRequest put;
  put.set_key("k");
  etcdserverpb::RangeRequest get;
  get.set_key("k");
  SUBCASE("the entry is on a slow link") {
    (void)group.start(writer, "/etcdserverpb.KV/Put", put);
    group.run_for(kRoundTrip);
    REQUIRE(leader.node().components().driver.raft().promised() > leader.node().requests().committed_index());
    for (const auto& machine : group.cluster.machines()) {
      const base::Instant began = group.cluster.world().now();
      CHECK(group.cost(began, group.start(*machine, "/etcdserverpb.KV/Range", get)) ==
            (machine.get() == &leader ? "1 R + 0 S" : "2 R + 0 S"));
    }
  }
  SUBCASE("only the writer has it, and the leader does not know") {
    holds_back_entries = false;
    (void)group.cost(writer, "/etcdserverpb.KV/Put", put);
    const ZoneGroup::Responses responses = group.start(leader, "/etcdserverpb.KV/Range", get);
    group.rest();
    CHECK(responses->empty());
  }
  group.cluster.network().set_before_sending(nullptr);
  group.run_for(2s);  // The open calls succeed.
}

TEST_CASE("round trips: the keep-alives of nine leases on one stream") {
  ZoneGroup group;
  std::vector<std::string> requests;
  for (int64_t id = kFirstLease; id < kFirstLease + 9; ++id) {
    etcdserverpb::LeaseKeepAliveRequest request;
    request.set_id(id);
    requests.push_back(request.SerializeAsString());
  }
  for (Machine* machine : {group.cluster.leader(), &group.follower()}) {
    const base::Instant began = group.cluster.world().now();
    const ZoneGroup::Responses responses = group.start_stream(*machine, "/etcdserverpb.Lease/LeaseKeepAlive", requests);
    CHECK(group.cost(began, responses, requests.size()) ==
          (machine->node().requests().is_leader() ? "0 R + 0 S" : "1 R + 0 S"));
    group.rest();
  }
}

// A free lock is one write. A hand-over is the write of the unlock, and a read that confirms that the waiter still has its key.
TEST_CASE("round trips: taking a free lock, and handing it over") {
  ZoneGroup group;
  for (Machine* machine : {group.cluster.leader(), &group.follower()}) {
    const bool is_leader = machine->node().requests().is_leader();
    CAPTURE(is_leader);
    v3lockpb::LockRequest lock;
    lock.set_name(is_leader ? "k1" : "k2");
    lock.set_lease(kFirstLease);
    CHECK(group.cost(*machine, "/v3lockpb.Lock/Lock", lock) == "1 R + 1 S");
    lock.set_lease(kFirstLease + 1);
    const ZoneGroup::Responses waiter = group.start(*machine, "/v3lockpb.Lock/Lock", lock);
    group.rest();
    REQUIRE(waiter->empty());
    v3lockpb::UnlockRequest unlock;
    unlock.set_key(lock.name() + "/" + std::to_string(kFirstLease));
    const base::Instant began = group.cluster.world().now();
    (void)group.start(*machine, "/v3lockpb.Lock/Unlock", unlock);
    CHECK(group.cost(began, waiter) == "2 R + 1 S");
    group.rest();
  }
}

// Bypasses admission control. An entry may find the disks busy with one earlier batch, but nothing else delays it.
TEST_CASE("round trips: replication takes 2,000 writes of 50 connections at once") {
  constexpr size_t kConnections = 50, kWritesEach = 40;
  ZoneGroup group;
  etcdserverpb::DeleteRangeRequest nothing;
  nothing.set_key("nothing");
  const std::string body = nothing.SerializeAsString();
  sim::World& world = group.cluster.world();
  std::vector<Duration> latencies;
  const auto send_writes = [&] {
    const auto done = [&, began = world.now()](const base::Status& status, int64_t, const std::string&) {
      if (status.ok()) latencies.push_back(world.now() - began);
    };
    for (size_t i = 0; i < kWritesEach; ++i) {
      group.cluster.leader()->node().requests().propose_own(wire::Op::kDeleteRange, body,
                                                            std::make_unique<sim::ReplyWaiter>(done));
    }
  };
  for (size_t i = 0; i < kConnections; ++i) (void)world.after(world.random(kRoundTrip / 4), send_writes);
  REQUIRE(world.run_while_not(sim::kPatience, [&] { return latencies.size() == kConnections * kWritesEach; }));
  const Duration slowest = std::ranges::max(latencies);
  CAPTURE(describe_cost(slowest));
  CHECK(slowest <= kRoundTrip + 2 * kSync);
}
