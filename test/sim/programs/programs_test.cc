// The client library, `lock`, `make-mirror` and two gRPC proxies in front of simulated clusters, under the faults of the
// members and of the connections. SEED=n replays one run of each test, and SEEDS=n runs so many from FROM on.
#include "sim/programs/programs.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "modes/ctl/commands/contender.h"
#include "sim/checks/checkers.h"
#include "sim/harness/seeds.h"
#include "unit/sized.h"

namespace sim {
namespace {

using base::Duration;
using namespace std::chrono_literals;

constexpr Duration kRecoveryWithin = 90s;  // A leasing key whose owner has gone blocks its key for a minute.
constexpr double kMemberDriftMax = 0.011;
// The programs know the founding members only.
constexpr uint32_t kFaultsOfFixedMembers = kAllFaults & ~static_cast<uint32_t>(Fault::kMembers);

struct ProgramPlan {
  Workload workload;
  uint32_t member_faults = kFaultsOfFixedMembers;
  LinkFaults link_faults{.interval = 300ms, .late_request_one_in = 100, .late_response_one_in = 50};
  Duration storm = 15s;
  int key_clients = 4, watchers = 3, lock_holders = 3;
  bool has_steady_watchers = false;  // one from the start, and one from after the first storm or the restore
  bool has_mirror = true;
  bool has_short_lived_key = false;
  std::optional<int64_t> restore_bump;  // if set, the source is restored between two storms
};

class ProgramRun {
 public:
  ProgramRun(uint64_t seed, const ProgramPlan& plan)
      : plan_(plan), workload_(plan.workload), deployment_(seed, plan.member_faults) {}

  // Returns the first violation, or the empty string.
  std::string run() {
    if (start() && storm() && recover()) judge();
    if (!deployment_.failure().empty()) deployment_.links().end_faults();
    return deployment_.failure();
  }
  Deployment& deployment() { return deployment_; }

 private:
  Era& last_era() { return deployment_.eras().back(); }
  bool expect(const std::string& what, const std::function<bool()>& condition) {
    if (!deployment_.run_until(kRecoveryWithin, condition)) deployment_.fail("waited in vain until " + what);
    return deployment_.failure().empty();
  }
  void check(const std::string& violation) {
    if (!violation.empty()) deployment_.fail(violation);
  }
  void put(Machine& machine, const std::string& key) {
    etcdserverpb::PutRequest request;
    request.set_key(key);
    request.set_value(deployment_.new_value(0));
    serve(machine, wire::Op::kPut, request.SerializeAsString(), [](const base::Status&, int64_t, const std::string&) {});
  }
  std::string mirror_difference() {
    return check_mirror_equal(last_era().cluster.oracle(), deployment_.destination().oracle(), kDataPrefix);
  }

  bool start() {
    constexpr auto kOnExit = Deployment::Restart::kOnExit;
    const auto all_serve = [this] {
      return std::ranges::all_of(last_era().cluster.members(), &Machine::serves) &&
             deployment_.destination().machine(0).serves();
    };
    if (!expect("the members serve", all_serve)) return false;
    for (const int number : {0, 1}) deployment_.start([this, number](Process& p) { run_proxy(p, workload_, number); }, kOnExit);
    if (plan_.has_mirror && !start_mirror()) return false;
    for (int i = 0; i < plan_.key_clients; ++i) deployment_.start([this, i](Process& p) { run_key_client(p, workload_, i); });
    for (int i = 0; i < plan_.watchers; ++i) deployment_.start([this](Process& p) { run_watcher(p, workload_); }, kOnExit);
    for (int i = 0; i < plan_.lock_holders; ++i) {
      deployment_.start([this](Process& p) { run_lock_holder(p, workload_); }, kOnExit);
    }
    if (plan_.has_steady_watchers) start_steady_watcher(workload_.stalls_watchers);
    if (workload_.has_large_revisions) deployment_.start([this](Process& p) { run_large_deletion(p, workload_); });
    if (plan_.has_short_lived_key) deployment_.start([this](Process& p) { run_short_lived_key(p, workload_); });
    // Without --resync, a compaction would stop the mirror before the restore does.
    if (!plan_.restore_bump) deployment_.start([this](Process& p) { run_compactor(p, workload_); });
    deployment_.run_for(1s);
    return deployment_.failure().empty();
  }

  void start_steady_watcher(bool lags) {
    deployment_.start([this, lags](Process& p) { run_steady_watcher(p, workload_, lags); });
  }

  // A member keeps the events of a watch that lags, so only a new connection shows the compaction. After a restore, the first
  // watcher gets time to resume.
  void start_second_steady_watcher() {
    for (const std::string& endpoint : Deployment::source_endpoints()) {
      deployment_.links().cut_connections_to(endpoint.substr(0, endpoint.find(':')));
    }
    const auto is_ok = [](const Operation& operation) { return operation.outcome == Operation::kOk; };
    if (!expect("a call succeeds", [&] { return std::ranges::any_of(last_era().history.operations, is_ok); })) return;
    deployment_.run_for(1500ms);
    start_steady_watcher(/*lags=*/false);
    deployment_.run_for(1s);
  }

  // One key is never deleted, because writes to an empty destination have no fence. A proxy would hide a restore from the
  // mirror until its next periodic check.
  bool start_mirror() {
    put(last_era().cluster.machine(0), std::string(kDataPrefix) + "-kept");
    const bool through_proxy = !plan_.restore_bump && deployment_.world().rng().one_in(2);
    deployment_.start([this, through_proxy](Process& p) { run_mirror(p, workload_, through_proxy); });
    return expect("the mirror has copied a key", [this] { return deployment_.destination().oracle().revision() > 1; });
  }

  bool storm() {
    if (plan_.restore_bump) {
      deployment_.save_snapshot();
      deployment_.run_for(deployment_.world().random(3s));
    }
    deployment_.start_faults(plan_.link_faults);
    deployment_.run_for(plan_.storm);
    if (plan_.restore_bump && deployment_.failure().empty()) {
      if (workload_.mirror_exit) deployment_.fail("the mirror exited early: " + workload_.mirror_exit->to_string());
      deployment_.restore_snapshot(*plan_.restore_bump);
    }
    if (plan_.has_steady_watchers) start_second_steady_watcher();
    if (plan_.restore_bump) deployment_.run_for(plan_.storm);
    return deployment_.failure().empty();
  }

  bool recover() {
    deployment_.end_faults();
    workload_.is_calm = true;
    calm_since_ = deployment_.world().now();
    const auto all_write = [this] {
      std::set<int> has_written;
      for (const Operation& operation : last_era().history.operations) {
        if (operation.call < calm_since_ || operation.op == wire::Op::kRange || operation.outcome != Operation::kOk) continue;
        has_written.insert(operation.client);
      }
      return std::ssize(has_written) == plan_.key_clients;
    };
    if (!expect("each client writes again", all_write)) return false;
    const auto is_locked = [this] {
      return std::ranges::any_of(last_era().lock_holds, [this](const LockHold& hold) { return hold.from > calm_since_; });
    };
    if (plan_.lock_holders > 0 && !expect("the lock is taken again", is_locked)) return false;
    workload_.stops_writing = true;
    if (!expect("the writers have exited", [this] { return workload_.writers == 0; })) return false;
    deployment_.run_for(calm_since_ + kLinkDelayMax - deployment_.world().now());
    workload_.final_revision = last_era().cluster.oracle().revision();
    // A member may ignore progress requests while a watch on the stream starts after the current revision.
    if (!expect("there is a leader", [this] { return last_era().cluster.leader() != nullptr; })) return false;
    put(*last_era().cluster.leader(), "unwatched");
    if (!expect("the watchers have caught up", [this] { return workload_.watchers == 0; })) return false;
    if (!plan_.has_mirror) return true;
    if (!deployment_.run_until(kRecoveryWithin, [this] { return workload_.mirror_exit || mirror_difference().empty(); })) {
      check(mirror_difference());
    }
    return deployment_.failure().empty();
  }

  // A proxy serves its cache and the keys that it owns until it reaches the restored cluster. An owned key must have its last
  // value in the old cluster, and only while faults can keep the proxy away.
  void drop_reads_cached_before_restore() {
    const Oracle& old = deployment_.eras().front().cluster.oracle();
    std::erase_if(last_era().history.operations, [&](Operation operation) {
      if (workload_.has_leasing && operation.op == wire::Op::kRange && operation.linearizable && operation.call < calm_since_) {
        operation.linearizable = false;
        operation.revision = old.revision();
      }
      return !operation.linearizable && check_operations(old, {operation}).empty();
    });
  }

  void judge() {
    if (plan_.restore_bump) drop_reads_cached_before_restore();
    for (Era& era : deployment_.eras()) {
      const Oracle& oracle = era.cluster.oracle();
      check(check_operations(oracle, era.history.operations));
      for (const auto& watch : era.history.watches) {
        const std::string violation = check_watch(oracle, *watch, era.history.compaction_asked, 0);
        if (!violation.empty()) deployment_.fail("a watch of " + watch->request.ShortDebugString() + ": " + violation);
      }
      for (const LeaseRecord& lease : era.history.leases) check(check_lease(oracle, lease, kMemberDriftMax));
      check(check_lock_holds(era.lock_holds));
    }
    const Oracle* restored = plan_.restore_bump ? &last_era().cluster.oracle() : nullptr;
    check(check_mirror_order(deployment_.eras().front().cluster.oracle(), restored, deployment_.destination().oracle()));
    if (!workload_.mirror_exit) return;
    const std::string reason = workload_.mirror_exit->to_string();
    if (restored == nullptr || reason.find("restored from") == std::string::npos) check("the mirror exited: " + reason);
  }

  const ProgramPlan plan_;
  Workload workload_;
  Deployment deployment_;
  base::Instant calm_since_{};
};

// Returns how often each fault of the connections has happened.
std::map<std::string, uint64_t> run_seeds(uint64_t usual_count, const std::function<ProgramPlan(uint64_t seed)>& plan_of_seed) {
  std::map<std::string, uint64_t> faults;
  for (const uint64_t seed : chosen_seeds(usual_count)) {
    ProgramRun run(seed, plan_of_seed(seed));
    const std::string violation = run.run();
    CHECK_MESSAGE(violation.empty(), "seed ", seed, ", programs: ", violation.substr(0, 1000));
    for (const auto& [fault, count] : run.deployment().links().counts()) faults[fault] += count;
  }
  return faults;
}

ProgramPlan plan_with_all_faults(uint64_t seed) {
  ProgramPlan plan;
  plan.workload.restarts_proxies = seed % 2 == 0;
  plan.workload.resyncs_mirror = true;
  if (seed % 3 == 0) plan.member_faults = 0;  // The programs then get more done between the faults of their connections.
  return plan;
}

// Has only key clients, watchers and compactions.
ProgramPlan plan_without_faults(Duration storm) {
  ProgramPlan plan;
  plan.member_faults = 0;
  plan.link_faults = {};
  plan.storm = storm;
  plan.lock_holders = 0;
  plan.has_mirror = false;
  return plan;
}

// Returns whether a command could run for five TTLs without getting SIGTERM.
bool keeps_lock(Process& process, int64_t ttl_seconds) {
  ctl::Setup setup;
  process.connection().client = process.open_client(Deployment::source_endpoints());
  ctl::Contender lock(setup, process.connection(), process.interrupts(), "mutex");
  bool is_held = lock.acquire("lock", "", ttl_seconds).ok();
  for (const base::Instant end = process.clock().now() + 5 * lock.ttl(); is_held && process.clock().now() < end;) {
    is_held = !lock.lost() && process.clock().now() < lock.command_deadlines().terminate_at && process.run_for(1ms);
  }
  lock.abandon();
  process.close_client(*process.connection().client);
  return is_held;
}

}  // namespace

TEST_CASE("programs: a lock is kept over a link whose round trip takes most of the TTL") {
  struct Row {
    int64_t ttl_seconds;
    Duration round_trip;
  };
  for (const Row& row : {Row{2, 1200ms}, Row{2, 1700ms}, Row{10, 8500ms}}) {
    CAPTURE(row.round_trip.count());
    std::optional<bool> was_kept;
    Deployment deployment(1, 0);
    REQUIRE(deployment.run_until(kRecoveryWithin, [&] { return deployment.era()->cluster.leader() != nullptr; }));
    deployment.links().start_faults({.latency = row.round_trip / 2});
    deployment.start([&](Process& process) { was_kept = keeps_lock(process, row.ttl_seconds); });
    REQUIRE(deployment.run_until(2 * kRecoveryWithin, [&] { return was_kept.has_value(); }));
    CHECK(*was_kept);
  }
}

TEST_CASE("programs: clients, proxies, locks and the mirror keep their guarantees under faults") {
  const std::map<std::string, uint64_t> faults = run_seeds(4, plan_with_all_faults);
  for (const char* fault : {"cut", "reset", "GOAWAY", "stall", "late request", "late response"}) {
    CHECK_MESSAGE(faults.contains(fault), "never: ", std::string(fault));
  }
}

TEST_CASE("programs: reads through leasing proxies are linearizable") {
  run_seeds(sized(2, 3), [](uint64_t seed) {
    ProgramPlan plan = plan_with_all_faults(seed);
    plan.workload.has_leasing = true;
    if (seed % 2 == 1) {
      plan.member_faults = 0;
      plan.link_faults = {.late_response_one_in = 25};
    }
    plan.key_clients = 10;
    plan.watchers = plan.lock_holders = 1;
    plan.has_mirror = false;
    return plan;
  });
}

TEST_CASE("programs: watches through a proxy with large values and clients that stop reading") {
  run_seeds(1, [](uint64_t) {
    ProgramPlan plan = plan_without_faults(8s);
    plan.workload.value_bytes = 100'000;
    plan.workload.stalls_watchers = true;
    plan.link_faults = {.late_response_one_in = 100, .delay_max = 200ms};
    plan.watchers = 4;
    return plan;
  });
}

TEST_CASE("programs: fragments of a large revision beside other watches") {
  run_seeds(1, [](uint64_t) {
    ProgramPlan plan = plan_without_faults(3s);
    plan.workload.has_large_revisions = true;
    plan.key_clients = 2;
    return plan;
  });
}

TEST_CASE("programs: a new watch beside one that lags behind a compaction") {
  run_seeds(1, [](uint64_t) {
    ProgramPlan plan = plan_without_faults(12s);
    plan.workload.has_large_revisions = plan.workload.stalls_watchers = true;
    plan.key_clients = 2;
    plan.watchers = 0;
    plan.has_steady_watchers = true;
    return plan;
  });
}

TEST_CASE("programs: a watch from now beside one from before a restore") {
  run_seeds(1, [](uint64_t) {
    ProgramPlan plan = plan_without_faults(6s);
    plan.key_clients = 1;
    plan.watchers = 0;
    plan.has_steady_watchers = true;
    plan.restore_bump = 0;
    return plan;
  });
}

TEST_CASE("programs: late writes of the mirror") {
  run_seeds(2, [](uint64_t) {
    ProgramPlan plan = plan_without_faults(20s);
    plan.workload.pace = 1s;
    plan.workload.resyncs_mirror = true;
    plan.link_faults = {.late_request_one_in = 8};
    plan.key_clients = plan.watchers = 0;
    plan.has_mirror = plan.has_short_lived_key = true;
    return plan;
  });
}

TEST_CASE("programs: a restore of the source, with or without a higher revision") {
  run_seeds(5, [](uint64_t seed) {
    ProgramPlan plan = plan_with_all_faults(seed);
    plan.workload.resyncs_mirror = false;
    plan.workload.has_leasing = seed % 5 == 0;
    plan.storm = 6s;
    plan.watchers = 5;
    plan.restore_bump = seed % 4 < 2 ? 0 : 1000;
    return plan;
  });
}

TEST_CASE("programs: the same seed gives the same run") {
  (void)chosen_seeds(1);
  const auto trace_of = [](uint64_t seed) {
    ProgramPlan plan = plan_with_all_faults(seed);
    plan.storm = 3s;
    plan.restore_bump = 0;
    ProgramRun run(seed, plan);
    CHECK(run.run() == "");
    return run.deployment().trace_hash();
  };
  const uint64_t first = trace_of(2);
  CHECK(trace_of(2) == first);
}

}  // namespace sim
