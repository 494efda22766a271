#include "lifecycle/runner.h"

#include <memory>
#include <optional>
#include <utility>

#include "base/log.h"
#include "base/os/cgroup.h"
#include "base/verify.h"
#include "datadir/member_database.h"
#include "datadir/stopped_member.h"
#include "io/real_disk.h"
#include "lifecycle/directory_claim.h"
#include "lifecycle/ports.h"
#include "lifecycle/probes.h"
#include "lifecycle/service.h"
#include "lifecycle/steps.h"

namespace lifecycle {
namespace {

class Runner {
 public:
  Runner(cluster::Config config, const Observer& observer, const std::stop_token& stop)
      : config_(std::move(config)), observer_(observer), context_{config_, ports_, probes_, claim_, stop, directories_} {}
  void run(StateMachine& machine);

 private:
  std::optional<Event> prepare(State state);
  base::Status hold_directories(State state);
  Event carry_out(const StateMachine& machine);
  Failure hold_clients();
  Event open(base::Duration repair_pause);
  Event serve();
  bool close();
  bool needs_database();
  void write_database_for_downgrade();

  cluster::Config config_;
  const Observer& observer_;
  std::shared_ptr<io::HeldDirectories> directories_;
  io::RealDisk disk_;  // on directories_
  Ports ports_;
  Probes probes_{config_, ports_};
  DirectoryClaim claim_{config_};
  const StepContext context_;
  member::History history_;           // outlasts a repair
  std::unique_ptr<Service> service_;  // from opening to the end of serving
};

void Runner::run(StateMachine& machine) {
  config_.memory_limit_bytes = base::effective_memory_limit_bytes(config_.memory_limit_bytes);
  // Ports are bound before the data directory is touched, so a member that is started twice fails here and does no harm.
  if (const Failure failure = ports_.bind(config_); !failure.error.ok()) return machine.step(failure);
  ports_.fill_in_advertised(&config_.advertise_client_urls);
  config_.was_forced = config_.force_new_cluster;
  if (machine.state() == State::kInspecting) {
    if (const Failure failure = hold_clients(); !failure.error.ok()) return machine.step(failure);
  }
  while (!machine.has_ended()) {
    observer_.on_state(machine.state(), machine.failure());
    config_.force_new_cluster = machine.forces_new_cluster();
    const std::optional<Event> refusal = prepare(machine.state());
    machine.step(refusal ? *refusal : carry_out(machine));
    // An open member closes itself, and a verdict is worth one attempt to write it.
    const bool has_work = machine.state() == State::kServing || machine.state() == State::kRecording;
    if (context_.stop.stop_requested() && !machine.has_ended() && !has_work) machine.step(event::Stopped());
  }
}

// The result of the step, if it cannot begin.
std::optional<Event> Runner::prepare(State state) {
  if (state == State::kHalted) {
    claim_.release();
    return std::nullopt;
  }
  if (const base::Status held = hold_directories(state); !held.ok()) return Failure{held, kDirectoryGone};
  if (state == State::kWaiting) return std::nullopt;
  // A directory that did not exist at the start is claimed now, also by a member that is open already.
  const base::Status claimed = claim_.take(state == State::kServing ? nullptr : context_.wait_for_store());
  if (claimed.ok() || state == State::kServing) return std::nullopt;
  return context_.stop.stop_requested() ? Event(event::Stopped()) : Failure{claimed};
}

// A member that has closed goes on only if its directories are still at their paths. An open one has a FileWatch.
base::Status Runner::hold_directories(State state) {
  if (state == State::kServing || state == State::kSettling) return {};
  if (directories_ != nullptr) {
    if (base::Status in_place = directories_->check_in_place(); !in_place.ok()) return in_place;
  }
  if (state == State::kWaiting) {
    directories_.reset();
  } else if (directories_ == nullptr) {
    // Not member/snap, which is reached through its parent: the scrub replaces it if it is lost.
    directories_ = std::make_shared<io::HeldDirectories>(
        std::vector<std::string>{config_.data_dir, config_.member_dir(), config_.paths().store(), config_.effective_wal_dir()});
  }
  disk_ = io::RealDisk(directories_);
  return {};
}

Event Runner::carry_out(const StateMachine& machine) {
  switch (machine.state()) {
    case State::kWaiting:
      return wait_until_startable(context_);
    case State::kInspecting:
      return inspect(config_, disk_, base::RealClock(), context_.wait_for_store(), machine.open_error());
    case State::kOpening:
      if (Failure failure = hold_clients(); !failure.error.ok()) return failure;
      return open(machine.repair_pause());
    case State::kServing:
      return serve();
    case State::kRecording:
      return record_verdict(context_, machine.verdict());
    case State::kRepairing:
      return repair(context_, machine.plan(), machine.can_serve());
    case State::kSettling:
      return settle(context_, machine.verdict());
    case State::kHalted:
      return halt(context_, machine.verdict());
    case State::kStopped:
    case State::kFailed:
      break;
  }
  base::fatal("a member that has ended has no step");
}

Failure Runner::hold_clients() {
  const web::Outage outage{"etcdserver: this member is starting; it is opening or importing its data", std::nullopt};
  return {probes_.answer(Probes::Clients::kHold, outage), "listener failed"};
}

Event Runner::open(base::Duration repair_pause) {
  service_ = std::make_unique<Service>(context_, history_);
  Event result = service_->open(repair_pause);
  if (!std::holds_alternative<event::Done>(result)) service_.reset();
  return result;
}

Event Runner::serve() {
  Event result = service_->serve([this] { observer_.on_ready(ports_.urls()); }, observer_.on_catching_up);
  const bool is_stopped = std::holds_alternative<event::Stopped>(result);
  const bool may_be_downgraded = is_stopped && service_->may_be_downgraded();
  if (close()) {
    if (may_be_downgraded || (is_stopped && needs_database())) write_database_for_downgrade();
    return result;
  }
  if (context_.stop.stop_requested() || std::holds_alternative<event::Removed>(result)) return event::Stopped();
  return Failure{{base::Code::kUnavailable, "a thread is blocked on the disk or the backup storage"},
                 "cannot close the member"};
}

// A thread that is blocked in a file system call cannot be cancelled, so all that it may still use must stay.
bool Runner::close() {
  if (service_->drain()) {
    service_.reset();
    return true;
  }
  [[maybe_unused]] const Service* const abandoned = service_.release();
  return false;
}

// Shortly after a takeover, Go etcd could have resumed from its own file. A stop keeps that way back without a flag.
bool Runner::needs_database() {
  return config_.hold_cluster_version || config_.db_file_interval.count() > 0 ||
         datadir::MemberDatabase(disk_, config_.member_dir()).log_reaches_outdated(config_.effective_wal_dir());
}

// Writes the store as a bbolt database, so that an older etcd can be started on the same directory.
void Runner::write_database_for_downgrade() {
  const auto member = datadir::StoppedMember::open(disk_, config_.data_dir, [] { return false; }, config_.wal_dir);
  const base::Status written = member.ok() ? (*member)->leave_database() : member.status();
  if (!written.ok()) base::log::warn("cannot leave a database for an older etcd", {{"error", written}});
}

}  // namespace

void run(cluster::Config config, const Observer& observer, const std::stop_token& stop) {
  StateMachine machine(config);
  Runner(std::move(config), observer, stop).run(machine);
  observer.on_state(machine.state(), machine.failure());
}

}  // namespace lifecycle
