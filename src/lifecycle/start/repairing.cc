// The recording and repairing steps of steps.h.
#include <algorithm>
#include <memory>
#include <utility>

#include "base/bytes.h"
#include "base/log.h"
#include "cluster/paths.h"
#include "datadir/member_database.h"
#include "datadir/repair/past_repairs.h"
#include "datadir/verdict.h"
#include "lifecycle/peer_link.h"
#include "lifecycle/ports.h"
#include "lifecycle/probes.h"
#include "lifecycle/start/leader_snapshot.h"
#include "lifecycle/start/standby.h"
#include "lifecycle/start/steps.h"
#include "member/metrics.h"
#include "recovery/donor_witness.h"
#include "recovery/snapshot_fetch.h"
#include "storage/recovery_advice.h"
#include "web/http_access.h"
#include "web/peer_guard.h"

namespace lifecycle {
namespace {

using recovery::RepairResult;

std::string advice_after(RepairResult::Outcome outcome) {
  if (outcome == RepairResult::Outcome::kLocalFault)
    return "the fault is in this member's own disk: give it room for two more copies of the store, or fix it";
  if (outcome == RepairResult::Outcome::kOtherCluster) {
    return "if the cluster was restored without this member, its data is of another history: move the data directory away, and "
           "add the member to the restored cluster";
  }
  return "start a member whose data is sound; if there is none, stop this one and " + std::string(storage::kRecoveryAdvice);
}

// The last resort, with what it needs of a member. The repair's worker is busy with attempts, so this has its own.
struct LeaderSnapshotSource {
  LeaderSnapshotSource(const StepContext& context, Runtime& runtime, const recovery::RepairPlan& plan)
      : metrics(context.config),
        link(context.config, runtime, metrics.registry, context.ports.dial_options(), plan.self, plan.cluster_id),
        worker(runtime.add_worker("etcd-disk")),
        environment{runtime.loop(), worker, worker, runtime.disk(), 0, metrics, nullptr, nullptr, {}, {}, nullptr},
        snapshot(runtime.home(), environment, link.transport(), context.config.member_dir(), plan) {}

  member::Metrics metrics;
  PeerLink link;
  base::Worker& worker;
  const member::Environment environment;
  LeaderSnapshot snapshot;
};

class Repair final : public RepairStep {
 public:
  Repair(const StepContext& context, recovery::RepairPlan plan)
      : context_(context), plan_(std::move(plan)), standby_(context) {}
  ~Repair() override { standby_.close(); }
  Event run(const action::ReplaceStore& replace) override;

 private:
  web::Outage outage() const;
  base::Status start(base::Duration pause);
  void attempt(size_t number);
  void finish_attempt(const RepairResult& result, base::Duration took);
  void serve_peers();

  const StepContext& context_;
  recovery::RepairPlan plan_;  // of the current try; other threads get copies
  const cluster::MemberProofs proofs_{plan_.self, random_secret()};
  Standby standby_;
  Runtime& runtime_ = standby_.runtime();
  base::Worker& worker_ = runtime_.add_worker("etcd-helper");
  const datadir::PastRepairs past_ = datadir::load_past_repairs(runtime_.disk(), context_.config.member_dir());
  std::unique_ptr<LeaderSnapshotSource> leader_;  // null: not needed so far
  bool has_begun_ = false, serves_peers_ = false;
  std::string last_error_;  // why the last attempt with the peers failed
};

Event Repair::run(const action::ReplaceStore& replace) {
  const base::Status started = std::exchange(has_begun_, true) ? base::Status() : start(replace.pause);
  if (!started.ok()) return Failure{started, kRepairFailed};
  plan_.source = replace.plan.source;  // The rest comes from the same survey as before.
  return standby_.run_once([&] { runtime_.loop().after(replace.pause, [&] { attempt(replace.number); }); });
}

web::Outage Repair::outage() const {
  const char* const reason =
      !last_error_.empty()
          ? "etcdserver: this member's store is damaged; waiting for a healthy member to repair it from, see the log"
          : "etcdserver: this member's store is damaged and is being repaired";
  return {reason, past_.total};
}

base::Status Repair::start(base::Duration pause) {
  standby_.watch_directories();
  base::log::warn("starting the repair of the store",
                  {{"local-member-id", base::hex(plan_.self.value())}, {"cause", plan_.cause}, base::log::shown()});
  const int64_t now_ms = runtime_.clock().unix_ns() / 1'000'000;
  if (const size_t recent = past_.count_within(std::chrono::hours(24), now_ms); recent > 0) {
    base::log::warn("the store needs repeated repairs; check this member's disk and memory",
                    {{"data-dir", context_.config.data_dir},
                     {"repairs-in-last-day", recent},
                     base::log::Field::duration("backoff", pause.count())});
  }
  return context_.probes.answer(Probes::Clients::kReject, outage());
}

void Repair::attempt(size_t number) {
  if (standby_.is_finished()) return;
  if (!std::exchange(serves_peers_, true)) serve_peers();
  recovery::RepairPlan plan = plan_;
  recovery::FetchSnapshot fetch =
      recovery::fetch_from_peers(context_.config, runtime_.disk(), context_.ports.dial_options(), proofs_);
  const bool has_snapshot = leader_ != nullptr && leader_->snapshot.received().has_value();
  if (has_snapshot) {
    const LeaderSnapshot::Received received = *leader_->snapshot.received();
    const auto known = std::ranges::find(plan_.peers, received.leader, &cluster::Member::id);
    plan.peers = {known != plan_.peers.end() ? *known : cluster::Member{received.leader, {}, {}, {}, false}};
    fetch = [&disk = runtime_.disk(), dial = context_.ports.dial_options(),
             received](const recovery::SnapshotRequest& request) {
      if (base::Status confirmed = recovery::find_witness(dial, request.plan, request.peer); !confirmed.ok())
        return RepairResult(confirmed);
      const base::Status moved = disk.rename(received.path, request.path);
      return moved.ok() ? RepairResult(received.term) : RepairResult(moved);
    };
  }
  const auto result = std::make_shared<RepairResult>(base::Status());
  worker_.submit(
      [this, result, plan, fetch, number] {
        *result = recovery::repair_store(context_.config, runtime_.disk(), runtime_.clock(), plan, fetch, number);
      },
      [this, result, has_snapshot, began = runtime_.clock().now()] {
        if (has_snapshot && !result->ok()) leader_->snapshot.discard();
        if (!result->ok() && leader_ != nullptr && leader_->snapshot.is_removed()) {
          *result = {RepairResult::Outcome::kRemoved,
                     {base::Code::kFailedPrecondition, "this member was removed from the cluster"}};
        }
        if (!standby_.is_finished()) finish_attempt(*result, runtime_.clock().now() - began);
      });
}

void Repair::finish_attempt(const RepairResult& result, base::Duration took) {
  if (result.ok()) return standby_.finish(event::Done());
  if (plan_.source != recovery::RepairSource::kPeers) {
    const char* const name =
        plan_.source == recovery::RepairSource::kDatabaseFile ? datadir::kExportSource : datadir::kOwnLogSource;
    base::log::warn("cannot use this source for the repair", {{"source", name}, {"error", datadir::cause_of(result.error)}});
    return standby_.finish(event::StoreNotReplaced{result, took});
  }
  if (result.outcome == RepairResult::Outcome::kNoSnapshot && leader_ == nullptr) {
    // Raft needs their ids, which a member without its .snap files does not know.
    if (!result.listed.empty()) plan_.peers = result.listed;
    std::erase_if(plan_.peers, [this](const cluster::Member& peer) { return peer.id == plan_.self; });
    leader_ = std::make_unique<LeaderSnapshotSource>(context_, runtime_, plan_);
    leader_->snapshot.set_make_room(
        [this, plan = plan_] { return recovery::make_room_for_repair(context_.config, runtime_.disk(), plan); });
  }
  const bool is_removed = result.outcome == RepairResult::Outcome::kRemoved && !context_.config.is_auto();
  if (!is_removed && std::exchange(last_error_, std::string(result.error.text())) != result.error.text()) {
    base::log::warn("waiting for a healthy member to repair the store from",
                    {{"cause", plan_.cause}, {"error", result.error}, {"advice", advice_after(result.outcome)}});
  }
  context_.probes.set_outage(outage());
  standby_.finish(event::StoreNotReplaced{result, took, leader_ != nullptr && leader_->snapshot.is_on_its_way()});
}

// A donor checks this member's proof at its peer URL, and a leader sends its snapshot there.
void Repair::serve_peers() {
  const auto handler = [this](const std::shared_ptr<rpc::HttpCall>& call) {
    if (web::serve_proof(proofs_, *call) || (leader_ != nullptr && leader_->snapshot.serve(call))) return;
    rpc::HttpResponse refusal = web::plain_error(503, "it is repairing its own store");
    refusal.headers.add(peer::kRepairingField, "1");
    call->finish(std::move(refusal));
  };
  const base::Status served = standby_.serve_peers(handler, [this] {
    if (leader_ != nullptr) leader_->link.transport().stop([] {});
  });
  if (!served.ok()) base::log::warn("creating peer listener failed", {{"error", served}});
}

}  // namespace

Event record_verdict(const StepContext& context, const std::string& verdict) {
  Standby standby(context);
  Runtime& runtime = standby.runtime();
  const cluster::Paths paths = context.config.paths();
  datadir::MemberDatabase(runtime.disk(), paths.member).withdraw();
  // A mark that is there already is durable once its directory is. Writing it again would need space.
  if (runtime.disk().stat(paths.diverged()).ok() && runtime.disk().sync_dir(paths.store()).ok()) return event::Done();
  datadir::Verdict mark(runtime.disk(), runtime.loop(), paths.diverged());
  mark.set(verdict);
  if (mark.saved().ok()) return event::Done();
  base::log::error("cannot mark the store for a repair; check the disk", {{"cause", verdict}, {"error", mark.saved()}});
  const web::Outage outage{"etcdserver: this member's store is damaged, and its disk cannot be written; see the log",
                           datadir::load_past_repairs(runtime.disk(), paths.member).total};
  const base::Status served = context.probes.answer(Probes::Clients::kReject, outage);
  if (!served.ok()) return Failure{served, kRepairFailed};
  mark.set_on_saved([&standby] { standby.finish(event::Done()); });
  standby.watch_directories();
  return standby.run([] {});
}

std::unique_ptr<RepairStep> begin_repair(const StepContext& context, const recovery::RepairPlan& plan) {
  return std::make_unique<Repair>(context, plan);
}

}  // namespace lifecycle
