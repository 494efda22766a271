#include "sim/harness/serving_group.h"

#include "member/leases.h"
#include "member/replication/raft_driver.h"
#include "sim/harness/clients.h"

namespace sim {
namespace {

using namespace std::chrono_literals;

constexpr int64_t kServingLeaseSeconds = 8;
constexpr base::LeaseId kOrphanLease(100);

base::LeaseId lease_of_member(size_t number) { return base::LeaseId(static_cast<int64_t>(number) + 1); }

}  // namespace

ServingGroup::ServingGroup(uint64_t seed, size_t members, const std::map<size_t, uint32_t>& priorities,
                           const std::function<void(cluster::Config&)>& configure)
    : Three(seed, members) {
  for (const auto& machine : cluster.machines()) {
    machine->kill();
    machine->next_config().memory_limit_bytes = 64 << 20;
    machine->next_config().snapshot_count = machine->next_config().snapshot_catchup_entries = 5000;
    if (configure) configure(machine->next_config());
  }
  for (const auto& [number, priority] : priorities) (*this)[number].next_config().leader_priority = priority;
  bring_back();
  transfer_to(0);
  run_for(1s);
  settle();
  REQUIRE(cluster.leader() == &(*this)[0]);
  first_term_ = cluster.leader()->node().requests().term();
}

void ServingGroup::transfer_to(size_t number) {
  at(*cluster.leader(), [id = (*this)[number].id()](member::Node& node) { node.components().driver.transfer_leader(id); });
}

void ServingGroup::cut(size_t one, size_t other) {
  cluster.network().cut((*this)[one].id(), (*this)[other].id());
  cluster.network().cut((*this)[other].id(), (*this)[one].id());
}

void ServingGroup::slow_log(size_t number, base::Duration sync) {
  (*this)[number].disk_worker().set_cost([sync] { return sync; });
}

// --- clients ---

void ServingGroup::send(size_t number, wire::Op op, const google::protobuf::Message& request, Cluster::Done done) {
  Machine& machine = (*this)[number];
  const auto run = [&machine, op, bytes = request.SerializeAsString()](member::Node&, Cluster::Reply reply) {
    serve(machine, op, bytes, std::move(reply));
  };
  cluster.call(machine, run, kPatience, std::move(done));
}

void ServingGroup::start_clients() {
  for (size_t number = 0; number < cluster.machines().size(); ++number) {
    etcdserverpb::LeaseGrantRequest grant;
    grant.set_id(lease_of_member(number).value());
    grant.set_ttl(kServingLeaseSeconds);
    REQUIRE(propose(wire::Op::kLeaseGrant, grant).empty());
    renew(number);
    send_requests(number);
  }
}

void ServingGroup::grant_orphan(base::Duration ttl) {
  etcdserverpb::LeaseGrantRequest grant;
  grant.set_id(kOrphanLease.value());
  grant.set_ttl(ttl / 1s);
  REQUIRE(propose(wire::Op::kLeaseGrant, grant).empty());
}

void ServingGroup::send_requests(size_t number) {
  const auto count = [this, number](wire::Op op) {
    Progress& progress = progress_.try_emplace({number, op}, Progress{cluster.world().now()}).first->second;
    return [this, &progress](const Answer& answer) {
      if (answer.kind != Answer::kOk) return;
      const base::Instant now = cluster.world().now();
      progress.longest_gap = std::max(progress.longest_gap, now - std::exchange(progress.last, now));
    };
  };
  etcdserverpb::PutRequest put;
  put.set_key("key");
  send(number, wire::Op::kPut, put, count(wire::Op::kPut));
  etcdserverpb::RangeRequest get;
  get.set_key("key");
  send(number, wire::Op::kRange, get, count(wire::Op::kRange));
  (void)cluster.world().after(200ms, [this, number] { send_requests(number); });
}

void ServingGroup::renew(size_t number) {
  const auto run = [number](member::Node& node, const Cluster::Reply& reply) {
    node.components().leases.renew(lease_of_member(number),
                                   [reply](const base::Result<int64_t>& ttl) { reply(ttl.status(), 0, {}); });
  };
  cluster.call((*this)[number], run, kPatience, [this, number](const Answer& answer) {
    (void)cluster.world().after(answer.kind == Answer::kOk ? 2000ms : 500ms, [this, number] { renew(number); });
  });
}

void ServingGroup::write_bulk(size_t number) {
  etcdserverpb::PutRequest put;
  put.set_key("bulk");
  for (int i = 0; i < 30; ++i) {
    put.set_value(std::to_string(++bulk_writes_) + std::string(400'000, 'v'));  // The oracle tells writes apart by value.
    (void)cluster.world().after(i * 100ms, [this, number, put] { send(number, wire::Op::kPut, put, [](const Answer&) {}); });
  }
}

// --- results ---

base::Duration ServingGroup::longest_gap(size_t number, wire::Op op) {
  const Progress& progress = progress_.at({number, op});
  return std::max(progress.longest_gap, cluster.world().now() - progress.last);
}

void ServingGroup::reset_gaps() {
  for (auto& [kind, progress] : progress_) progress = {cluster.world().now()};
}

bool ServingGroup::has_orphan(size_t number) { return (*this)[number].node().components().leases.exists(kOrphanLease); }

bool ServingGroup::has_lease(size_t number) {
  return (*this)[number].node().components().leases.exists(lease_of_member(number));
}

std::string ServingGroup::check_goal(const std::set<size_t>& numbers, base::Duration gap_max) {
  std::string wrong = cluster.failure();
  for (const size_t number : numbers) {
    const std::string name = "member " + std::to_string(number);
    for (const wire::Op op : {wire::Op::kPut, wire::Op::kRange}) {
      const base::Duration gap = longest_gap(number, op);
      if (gap <= gap_max) continue;
      wrong += name + " completed no " + (op == wire::Op::kPut ? "put" : "get") + " for " + std::to_string(gap / 1ms) + " ms; ";
    }
    if (!has_lease(number)) wrong += name + " lost its lease; ";
  }
  return wrong;
}

uint64_t ServingGroup::terms() {
  base::Term highest = first_term_;
  for (const auto& machine : cluster.machines()) {
    if (machine->up() && machine->node().requests().leader() != base::kNoNode)
      highest = std::max(highest, machine->node().requests().term());
  }
  return highest - first_term_;
}

}  // namespace sim
