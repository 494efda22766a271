#include "sim/harness/run.h"

#include <algorithm>
#include <map>

#include "member/stamp_reader.h"
#include "member/access/access.h"
#include "member/leases.h"
#include "member/maintenance/maintainer.h"
#include "member/replication/raft_driver.h"
#include "sim/checks/checkers.h"
#include "sim/harness/history_files.h"
#include "sim/harness/nemesis.h"
#include "sim/harness/users.h"

namespace sim {

using base::Duration;
using base::Instant;
using base::NodeId;
using namespace std::chrono_literals;

namespace {

constexpr Duration kFoundedWithin = 20s;    // a new cluster, of virtual time
constexpr Duration kServiceWithin = 20s;    // after the end of all faults
constexpr Duration kAgreeWithin = 30s;      // all members at the same entry, watchers included
constexpr Duration kLook = 20ms;            // between looks at all members
constexpr Duration kLeaseLateMax = 20s;     // after peace: the longest TTL, an election and what piled up
constexpr Duration kAlarmEndsWithin = 25s;  // to free the space, elect a leader and let a follower clear the alarm
constexpr Duration kCleanupPace = 1s;
constexpr double kDriftMax = 0.011;

// What all members must agree on at the same applied entry, besides what the oracle sees.
uint64_t state_of(member::Node& node) {
  uint64_t hash = 0xcbf29ce484222325;
  const auto mix = [&hash](uint64_t what) { hash = (hash ^ what) * 0x100000001b3; };
  mix(static_cast<uint64_t>(node.components().store.current_revision()));
  mix(static_cast<uint64_t>(node.components().store.compact_revision()));
  mix(node.components().store.keys());
  mix(node.components().leases.lessor().size());
  mix(node.components().access.store().revision());
  for (const auto& [id, member] : node.components().membership.members()) {
    mix(id.value());
    mix(member.is_learner);
  }
  for (const NodeId id : node.components().membership.removed()) mix(id.value());
  for (const NodeId id : node.components().driver.conf_state().voters) mix(id.value());
  return hash;
}

class Story {
 public:
  explicit Story(const Plan& plan)
      : plan_(plan),
        cluster_(plan.seed, plan.members, true, !plan.for_validator.empty()),
        nemesis_(cluster_, plan.for_validator.empty() ? plan.faults : plan.faults & ~static_cast<uint32_t>(Fault::kMembers)) {
    history_.for_validator = !plan.for_validator.empty();
  }

  Verdict tell() {
    play();
    Verdict verdict;
    verdict.failure = cluster_.failure();
    verdict.story = cluster_.story();
    verdict.trace_hash = cluster_.world().trace_hash();
    verdict.steps = cluster_.world().steps();
    verdict.simulated = cluster_.world().now() - Instant(1s);
    verdict.ok = history_.ok;
    verdict.refused = history_.refused;
    verdict.unknown = history_.unknown;
    verdict.revisions = static_cast<uint64_t>(cluster_.oracle().revision());
    return verdict;
  }

 private:
  World& world() { return cluster_.world(); }
  bool has_users() const { return plan_.users && !history_.for_validator; }
  bool has_quota() const { return plan_.quota_bytes > 0 && !history_.for_validator; }
  bool only_creates_and_deletes() const { return plan_.create_and_delete_only && !history_.for_validator; }
  bool wait(Duration limit, const std::function<bool()>& condition) {
    return world().run_while_not(limit, [&] { return cluster_.failed() || condition(); }) && !cluster_.failed();
  }

  void play() {
    if (has_quota()) cluster_.set_quota_bytes(plan_.quota_bytes);
    cluster_.check_reads();
    cluster_.start_all();
    watch_over();
    const auto all_serve = [this] {
      return std::ranges::all_of(cluster_.members(), [](Machine* machine) { return machine->serves(); });
    };
    if (!wait(kFoundedWithin, all_serve)) return cluster_.fail("a new cluster did not get ready");
    if (history_.for_validator && !look_at_nothing()) return cluster_.fail("no first read");
    if (has_users() && !enable_users(cluster_)) return cluster_.fail("authentication did not come on");
    start_clients();
    nemesis_.start();
    const Instant end = world().now() + plan_.storm;
    while (world().now() < end && !cluster_.failed()) world().run_for(100ms);
    if (cluster_.failed()) return;
    nemesis_.end();
    if (has_quota() && !alarm_ends_with_its_cause()) return;
    if (!service_is_back()) return;
    for (const auto& client : clients_) client->stop();
    const auto all_idle = [this] { return std::ranges::all_of(clients_, [](const auto& c) { return c->idle(); }); };
    if (!wait(kClientPatience + 3s, all_idle)) return cluster_.fail("a client's call has no end");
    world().run_for(kLeaseLateMax);  // All leases end meanwhile.
    if (cluster_.failed() || !members_agree() || !watchers_have_heard() || !hashes_agree() || !stamps_agree()) return;
    judge();
    if (!history_.for_validator || cluster_.failed()) return;
    if (std::string wrong = write_history(plan_.for_validator, cluster_, history_); !wrong.empty()) cluster_.fail(wrong);
  }

  // The validator wants to see that the store was empty.
  bool look_at_nothing() {
    look_ = make_client(Work::kLook, cluster_, history_, static_cast<int>(plan_.clients), plan_.pace);
    look_->start();
    const auto seen = [this] { return !history_.operations.empty() && history_.operations.back().outcome == Operation::kOk; };
    const bool looked = wait(kFoundedWithin, seen);
    look_->stop();
    return looked && wait(kClientPatience, [this] { return look_->idle(); });
  }

  // Every 20 ms: one leader a term, one state an entry.
  void watch_over() {
    (void)world().after(kLook, [this] {
      watch_over();
      for (const auto& machine : cluster_.machines()) {
        if (!machine->up() || machine->node().requests().installing()) continue;
        member::Node& node = machine->node();
        if (node.requests().is_leader()) {
          const auto [known, fresh] = leader_of_.emplace(node.requests().term().value(), node.id());
          if (!fresh && known->second != node.id()) {
            cluster_.fail("two leaders of term " + std::to_string(node.requests().term().value()));
          }
        }
        const uint64_t state = state_of(node);
        if (state_at_.try_emplace(node.requests().applied_index().value(), state).first->second != state) {
          cluster_.fail("member " + std::to_string(machine->number()) + " differs from another at entry " +
                        std::to_string(node.requests().applied_index().value()));
        }
      }
      while (state_at_.size() > 20000) state_at_.erase(state_at_.begin());
    });
  }

  void start_clients() {
    constexpr Work kMixed[] = {Work::kKeys,  Work::kObjects, Work::kTransfers, Work::kLeases,  Work::kKeys,
                               Work::kLocks, Work::kLeases,  Work::kSameKey,   Work::kObjects, Work::kKeys};
    constexpr Work kCreateAndDelete[] = {Work::kQueue, Work::kLocks, Work::kSessions};
    for (size_t i = 0; i < plan_.clients; ++i) {
      Work work =
          only_creates_and_deletes() ? kCreateAndDelete[i % std::size(kCreateAndDelete)] : kMixed[i % std::size(kMixed)];
      if (history_.for_validator && work == Work::kSameKey) work = Work::kObjects;  // Its model has no range deletes.
      if (history_.for_validator && work == Work::kLeases) continue;                // They end by themselves.
      clients_.push_back(make_client(work, cluster_, history_, static_cast<int>(i), plan_.pace));
    }
    if (!history_.for_validator) clients_.push_back(make_client(Work::kCompactions, cluster_, history_, 99, plan_.pace));
    constexpr const char* kPrefixes[] = {"k", "o", "a", "l"};
    for (size_t i = 0; i < plan_.watchers; ++i) {
      const char* prefix = !only_creates_and_deletes() ? kPrefixes[i % std::size(kPrefixes)] : i % 2 == 0 ? "q" : "l";
      watchers_.push_back(std::make_unique<WatchClient>(cluster_, history_, prefix));
    }
    if (has_users()) {
      clients_.push_back(make_rights_client(cluster_, history_, 100, plan_.pace));
      for (int i = 0; i < 2; ++i) clients_.push_back(make_user_client(cluster_, history_, 101 + i, plan_.pace));
      user_watcher_ = std::make_unique<WatchClient>(cluster_, history_, "k", true);
      user_watcher_->start();
    }
    for (const auto& client : clients_) client->start();
    for (const auto& watcher : watchers_) watcher->start();
  }

  void add_client(Work work, Duration pace) {
    clients_.push_back(make_client(work, cluster_, history_, 200 + static_cast<int>(clients_.size()), pace));
    clients_.back()->start();
  }

  // Replaces the load by a client that frees the space. NOSPACE must then end, even if the member that raised it is dead.
  bool alarm_ends_with_its_cause() {
    for (const auto& client : clients_) client->stop();
    (void)wait(kAgreeWithin, [this] { return all_agree(); });  // members_agree() reports a failure later
    Machine* dead = kill_alarm_raiser();
    add_client(Work::kCleanup, kCleanupPace);
    const auto has_ended = [this] {
      Machine* leader = cluster_.leader();
      return leader != nullptr && !leader->node().components().alarms.any(member::AlarmType::kNoSpace);
    };
    bool ended = wait(kAlarmEndsWithin, has_ended);
    if (dead != nullptr) {
      // A membership change that was still under way may have left the others without a quorum.
      const bool had_quorum = cluster_.leader() != nullptr;
      if (ended) probe("the alarm of a dead member ended");
      cluster_.start(*dead);
      if (!ended && !had_quorum) ended = wait(kAlarmEndsWithin, has_ended);
    }
    if (!ended) cluster_.fail("the NOSPACE alarm does not end although the space is free");
    add_client(Work::kTransfers, plan_.pace);
    return ended;
  }

  // Returns null if there is no alarm, or if the cluster cannot spare a member.
  Machine* kill_alarm_raiser() {
    if (!all_agree()) return nullptr;
    member::Node& leader = cluster_.leader()->node();
    const std::vector<Machine*> all = present();
    const bool is_complete =
        all.size() == leader.components().membership.members().size() && std::ranges::none_of(all, &Machine::damaged);
    if (!is_complete || leader.components().membership.voter_count() < 3) return nullptr;
    for (Machine* machine : all) {
      if (!leader.components().alarms.all().contains({machine->id(), member::AlarmType::kNoSpace})) continue;
      cluster_.tell("member " + std::to_string(machine->number()) + ", which raised NOSPACE, is killed");
      machine->kill();
      return machine;
    }
    return nullptr;
  }

  // A write of each member's client succeeds soon after the faults have ended.
  bool service_is_back() {
    const Instant since = world().now();
    const auto works = [this, since] {
      return std::ranges::any_of(history_.operations, [since](const Operation& operation) {
        return operation.call > since && operation.outcome == Operation::kOk && operation.op == wire::Op::kTxn;
      });
    };
    if (wait(kServiceWithin, works)) return true;
    cluster_.fail("no service within the bound after the faults ended");
    return false;
  }

  std::vector<Machine*> present() {
    std::vector<Machine*> all;
    Machine* leader = cluster_.leader();
    if (leader == nullptr) return all;
    for (const auto& [id, member] : leader->node().components().membership.members()) {
      Machine* machine = cluster_.by_id(id);
      if (machine != nullptr && !machine->gone) all.push_back(machine);
    }
    return all;
  }

  // Every member follows the leader and has applied all that is committed.
  bool all_agree() {
    const std::vector<Machine*> all = present();
    if (all.empty()) return false;
    const member::Node& leader = cluster_.leader()->node();
    return std::ranges::all_of(all, [&leader](Machine* machine) {
      return machine->up() && !machine->node().requests().installing() &&
             machine->node().requests().applied_index() == leader.requests().committed_index() &&
             machine->node().requests().leader() == leader.id();
    });
  }

  bool members_agree() {
    if (wait(kAgreeWithin, [this] { return all_agree(); })) return true;
    std::string where;
    for (const auto& machine : cluster_.machines()) {
      if (machine->gone) continue;
      where += " member " + std::to_string(machine->number());
      if (!machine->up()) {
        where += " down;";
        continue;
      }
      where += " applied " + std::to_string(machine->node().requests().applied_index().value()) + " leader " +
               std::to_string(machine->node().requests().leader() == base::kNoNode) + " term " +
               std::to_string(machine->node().requests().term().value()) + ";";
    }
    cluster_.fail("the members do not come to one state after the faults ended:" + where);
    return false;
  }

  bool watchers_have_heard() {
    for (const auto& watcher : watchers_) watcher->hurry();
    final_ = cluster_.oracle().revision();
    const auto heard = [this] {
      return std::ranges::all_of(watchers_, [this](const auto& w) { return w->has_heard(final_); });
    };
    if (wait(kAgreeWithin, heard)) return true;
    cluster_.fail("reliable: a watcher has not heard of everything up to revision " + std::to_string(final_));
    return false;
  }

  // A hash kept from a compaction to the last revision is of the store before it (as with etcd), and lost at a restart: only
  // hashes of stores compacted alike are compared.
  bool hashes_agree() {
    std::map<int64_t, std::map<uint32_t, std::string>> seen;  // members by compacted revision and hash
    size_t asked = 0, answered = 0;
    for (Machine* machine : present()) {
      ++asked;
      (void)world().after(1ms, &machine->loop(), [&, machine] {
        machine->node().components().maintainer.hash_kv(final_, [&, machine](const base::Result<member::HashAnswer>& hash) {
          ++answered;
          if (!hash.ok()) return cluster_.fail("no hash: " + hash.status().to_string());
          seen[hash->compact_revision][hash->hash] += " " + std::to_string(machine->number());
        });
      });
    }
    if (!wait(kAgreeWithin, [&] { return answered == asked; })) {
      cluster_.fail("a hash did not come");
      return false;
    }
    for (const auto& [compacted, hashes] : seen) {
      if (hashes.size() == 1 && (compacted == seen.rbegin()->first || seen.rbegin()->first == final_)) continue;
      std::string text = "HashKV differs, compacted to " + std::to_string(compacted) + ":";
      for (const auto& [hash, members] : hashes) text += " members" + members + " have " + std::to_string(hash) + ";";
      cluster_.fail(text);
      return false;
    }
    return true;
  }

  // Each version that a member can still read has a time, and the same stamp on all members.
  bool stamps_agree() {
    std::map<int64_t, std::string> seen;
    for (Machine* machine : present()) {
      mvcc::Store& store = machine->node().components().store;
      member::StampReader stamps(store.stamps().view());
      for (mvcc::KeyIndex::Cursor at = store.index().begin(); at.valid(); at.next()) {
        for (size_t i = at.record().cut(store.compact_revision()).dropped; i < at.record().versions(); ++i) {
          const int64_t revision = at.record().version(i).main;
          const base::Result<wire::Stamp> stamp = stamps.get(revision);
          const std::string text =
              stamp.ok() ? std::format("{} {} {}", stamp->unix_ms, static_cast<int>(stamp->kind), stamp->author) : "";
          if (stamp.ok() && stamp->unix_ms > 0 && seen.try_emplace(revision, text).first->second == text) continue;
          cluster_.fail(std::format("member {} has a wrong stamp for revision {}: {}", machine->number(), revision, text));
          return false;
        }
      }
    }
    return true;
  }

  void judge() {
    const Oracle& oracle = cluster_.oracle();
    if (std::string wrong = check_operations(oracle, history_.operations); !wrong.empty()) return cluster_.fail(wrong);
    for (const Operation& operation : history_.operations) {
      if (operation.error.ends_with("database space exceeded")) probe("threshold: the quota refused a write");
      if (operation.outcome != Operation::kUnknown || operation.op != wire::Op::kPut) continue;
      etcdserverpb::PutRequest put;
      VERIFY(put.ParseFromString(operation.request));
      probe(oracle.revision_of(put.value()) > 0 ? "a write ended unknown and had happened"
                                                : "a write ended unknown and had not happened");
    }
    if (std::string wrong = check_rights(history_.denials, history_.operations, history_.watches); !wrong.empty()) {
      return cluster_.fail(wrong);
    }
    for (const auto& watch : history_.watches) {
      const bool is_last = std::ranges::any_of(watchers_, [&](const auto& w) { return w->current() == watch.get(); });
      const std::string wrong = check_watch(oracle, *watch, history_.compaction_asked, is_last ? final_ : 0);
      if (!wrong.empty()) return cluster_.fail("a watch of " + watch->request.ShortDebugString() + ": " + wrong);
    }
    for (const LeaseRecord& lease : history_.leases) {
      const std::string wrong = check_lease(oracle, lease, kDriftMax);
      if (!wrong.empty()) return cluster_.fail(wrong);
      if (lease.key.empty() || lease.key_lost) continue;
      if (oracle.model().get(lease.key, oracle.revision())) {
        return cluster_.fail("lease " + std::to_string(lease.id) + " of " + std::to_string(lease.ttl_s) +
                             " s did not take its key along, long after its end");
      }
      if (!lease.revoked) probe("a lease ended by time");
    }
    for (Machine* machine : present()) {
      machine->check_state("at the end");
      const std::vector<NodeId>& voters = machine->node().components().driver.conf_state().voters;
      for (const auto& [id, member] : machine->node().components().membership.members()) {
        const bool votes = std::ranges::count(voters, id) > 0;
        if (member.is_learner != votes) continue;
        return cluster_.fail("member " + std::to_string(machine->number()) + " lists as a " +
                             (member.is_learner ? "learner one that votes" : "voter one that has no vote"));
      }
      const size_t left = machine->node().components().leases.lessor().size();
      if (left > 0)
        return cluster_.fail("member " + std::to_string(machine->number()) + " still has " + std::to_string(left) + " leases");
    }
  }

  const Plan plan_;
  Cluster cluster_;
  Nemesis nemesis_;
  History history_;
  std::vector<std::unique_ptr<Client>> clients_;
  std::unique_ptr<Client> look_;
  std::vector<std::unique_ptr<WatchClient>> watchers_;
  std::unique_ptr<WatchClient> user_watcher_;
  std::map<uint64_t, NodeId> leader_of_;
  std::map<uint64_t, uint64_t> state_at_;
  int64_t final_ = 0;
};

}  // namespace

Plan plan_of(uint64_t seed) {
  base::Rng rng(seed * 0x9e3779b97f4a7c15 + 1);
  Plan plan;
  plan.seed = seed;
  constexpr size_t kMembers[] = {3, 3, 3, 4, 5, 5, 1, 7};
  plan.members = kMembers[rng.below(std::size(kMembers))];
  if (rng.one_in(3)) plan.faults = static_cast<uint32_t>(rng.next()) & kAllFaults;
  plan.pace = std::chrono::milliseconds(30 + rng.below(300));
  plan.users = rng.one_in(3);
  const uint64_t load = rng.below(5);
  plan.create_and_delete_only = load == 0;
  // After a cleanup less than half of the smallest quota is in use, which ends any alarm.
  if (load == 1) plan.quota_bytes = static_cast<int64_t>(24'000 + rng.below(24'000));
  if (plan.create_and_delete_only) plan.users = false;  // The users' clients update keys.
  return plan;
}

std::string describe(const Plan& plan) {
  return "seed " + std::to_string(plan.seed) + ", " + std::to_string(plan.members) + " members, faults " +
         std::to_string(plan.faults) + ", " +
         std::to_string(std::chrono::duration_cast<std::chrono::seconds>(plan.storm).count()) + " s, " +
         std::to_string(plan.clients) + " clients, " + (plan.users ? "users, " : "") +
         (plan.create_and_delete_only ? "create and delete only, " : "") +
         (plan.quota_bytes > 0 ? "quota " + std::to_string(plan.quota_bytes) + ", " : "") + std::to_string(plan.watchers) +
         " watchers";
}

Verdict run(const Plan& plan) { return Story(plan).tell(); }

Plan shrink(const Plan& plan) {
  Plan best = plan;
  const auto still_fails = [](const Plan& candidate) { return !run(candidate).failure.empty(); };
  for (uint32_t bit = 1; bit <= kAllFaults; bit <<= 1) {
    Plan candidate = best;
    candidate.faults &= ~bit;
    if (candidate.faults != best.faults && still_fails(candidate)) best = candidate;
  }
  for (const auto seconds : {5s, 10s, 20s}) {
    Plan candidate = best;
    candidate.storm = seconds;
    if (candidate.storm >= best.storm || !still_fails(candidate)) continue;
    best = candidate;
    break;
  }
  return best;
}

}  // namespace sim
