#include "lifecycle/embedding/runner.h"

#include <memory>
#include <optional>
#include <utility>

#include "base/log.h"
#include "base/os/cgroup.h"
#include "io/real_disk.h"
#include "lifecycle/ports.h"
#include "lifecycle/probes.h"
#include "lifecycle/service/service.h"
#include "lifecycle/start/directory_claim.h"
#include "lifecycle/start/life.h"
#include "lifecycle/start/steps.h"
#include "offline/stopped_member.h"

namespace lifecycle {
namespace {

void block_for(base::Duration time) {
  asio::io_context loop;
  asio::steady_timer(loop, time).wait();
}

class Runner final : public Shell {
 public:
  Runner(cluster::Config config, const Observer& observer, const std::stop_token& stop)
      : config_(std::move(config)), observer_(observer), context_{config_, ports_, probes_, claim_, stop, directories_} {}
  // The error is ok after a stop.
  Failure live();

  Event enter_directory(bool is_waiting) override;
  io::Disk& disk() override { return disk_; }
  const base::Clock& clock() override { return clock_; }
  datadir::WaitForLock wait_for_store() override;
  bool is_stopping() override { return context_.stop.stop_requested(); }
  void announce(const Action& action) override;

  void pause(base::Duration time, const Done& done) override;
  void consult(const action::Consult& consult, const datadir::Survey& survey, const Done& done) override;
  void record_divergence(const action::RecordDivergence& record, const Done& done) override;
  void replace_store(const action::ReplaceStore& replace, const Done& done) override;
  void run(datadir::Opening opening, datadir::SurveyedFiles files, const datadir::FailedRepairs& failed,
           const Done& done) override;
  void await_deletion(const action::AwaitDeletion& await, const Done& done) override;
  void halt(const action::Halt& halt, const Done& done) override;

 private:
  base::Status hold_directories(bool holds);
  Failure hold_clients();
  Event serve();
  bool close();
  void keep_way_back();

  cluster::Config config_;
  const Observer& observer_;
  const base::RealClock clock_;
  std::shared_ptr<io::HeldDirectories> directories_;
  io::RealDisk disk_;  // on directories_
  Ports ports_;
  Probes probes_{config_, ports_};
  DirectoryClaim claim_{config_};
  const StepContext context_;
  member::ActivityLog activity_;  // outlasts a repair
  // At most one of these three exists.
  std::unique_ptr<ConsultStep> consulting_;
  std::unique_ptr<RepairStep> repair_;
  std::unique_ptr<Service> service_;
  Failure failure_;
};

Failure Runner::live() {
  config_.memory_limit_bytes = base::effective_memory_limit_bytes(config_.memory_limit_bytes);
  // Ports are bound before the data directory is touched, so a member that is started twice fails here and does no harm.
  if (Failure failure = ports_.bind(config_); !failure.error.ok()) return failure;
  ports_.fill_in_advertised(&config_.advertise_client_urls);
  config_.was_forced = config_.force_new_cluster;
  if (Failure failure = config_.is_auto() ? Failure() : hold_clients(); !failure.error.ok()) return failure;
  Life(config_, *this).run();
  return failure_;
}

Event Runner::enter_directory(bool is_waiting) {
  observer_.on_state(State::kOpening, {});
  repair_.reset();
  if (!is_waiting) consulting_.reset();
  if (const base::Status held = hold_directories(!is_waiting); !held.ok()) return Failure{held, kDirectoryGone};
  if (is_waiting && consulting_ == nullptr) {
    const base::Status refusing = refuse_clients_while_waiting(context_, recovery::kFirstWaitingReason);
    if (!refusing.ok()) return Failure{refusing};
  }
  const base::Status claimed = claim_.take(wait_for_store());
  return !claimed.ok() && is_stopping() ? event::Stopped() : done_or_failed(claimed);
}

// A member that has closed goes on only if its directories are still at their paths. An open one has a FileWatch.
base::Status Runner::hold_directories(bool holds) {
  if (directories_ != nullptr) {
    if (base::Status in_place = directories_->check_in_place(); !in_place.ok()) return in_place;
  }
  if (!holds) {
    directories_.reset();
  } else if (directories_ == nullptr) {
    // Not member/snap, which is reached through its parent: the scrub replaces it if it is lost.
    directories_ = std::make_shared<io::HeldDirectories>(
        std::vector<std::string>{config_.data_dir, config_.member_dir(), config_.paths().store(), config_.effective_wal_dir()});
  }
  disk_ = io::RealDisk(directories_);
  return {};
}

// As in etcd, waits for a store that another process has open, until a stop is requested.
datadir::WaitForLock Runner::wait_for_store() {
  static constexpr auto kPause = std::chrono::milliseconds(50);
  static constexpr auto kLogAfter = std::chrono::seconds(10);
  return [this, began = clock_.now(), logged = false]() mutable {
    const base::Duration took = clock_.now() - began;
    if (!logged && took >= kLogAfter) {
      logged = true;
      base::log::info("db file is flocked by another process, or taking too long",
                      {{"path", config_.member_dir()}, base::log::Field::duration("took", took.count()), base::log::shown()});
    }
    block_for(kPause);
    return !is_stopping();
  };
}

void Runner::announce(const Action& action) {
  const auto* const refusal = std::get_if<action::Refuse>(&action);
  if (refusal != nullptr) failure_ = refusal->failure;
  if (refusal != nullptr || std::holds_alternative<action::Stop>(action)) {
    consulting_.reset();
    return repair_.reset();
  }
  // These may move the directories.
  if (std::holds_alternative<action::FinishSwap>(action) || std::holds_alternative<action::Upgrade>(action)) {
    (void)hold_directories(false);
  }
}

void Runner::pause(base::Duration time, const Done& done) {
  block_for(time);
  done(event::Done());
}

void Runner::consult(const action::Consult& consult, const datadir::Survey& survey, const Done& done) {
  observer_.on_state(State::kWaiting, {});
  if (consulting_ == nullptr) consulting_ = begin_consulting(context_);
  done(consulting_->run(consult, survey));
}

void Runner::record_divergence(const action::RecordDivergence& record, const Done& done) {
  observer_.on_state(State::kWaiting, {});
  const base::Status held = hold_directories(true);
  done(held.ok() ? record_verdict(context_, record.cause) : Failure{held, kDirectoryGone});
}

void Runner::replace_store(const action::ReplaceStore& replace, const Done& done) {
  observer_.on_state(State::kRepairing, {});
  if (repair_ == nullptr) repair_ = begin_repair(context_, replace.plan);
  done(repair_->run(replace));
}

void Runner::run(datadir::Opening opening, datadir::SurveyedFiles files, const datadir::FailedRepairs& failed,
                 const Done& done) {
  if (Failure failure = hold_clients(); !failure.error.ok()) return done(failure);
  service_ = std::make_unique<Service>(context_, activity_);
  Event opened = service_->open(opening, std::move(files), failed);
  if (auto* const damaged = std::get_if<event::Damaged>(&opened)) damaged->was_open = false;
  if (!std::holds_alternative<event::Done>(opened)) {
    service_.reset();
    return done(opened);
  }
  (void)claim_.take(nullptr);  // of a directory that did not exist at the start
  observer_.on_state(State::kServing, {});
  done(serve());
}

void Runner::await_deletion(const action::AwaitDeletion& await, const Done& done) {
  observer_.on_state(State::kWaiting, {});
  done(settle(context_, await.loss));
}

void Runner::halt(const action::Halt& halt, const Done& done) {
  observer_.on_state(State::kHalted, {});
  claim_.release();
  done(lifecycle::halt(context_, halt.loss));
}

Failure Runner::hold_clients() {
  const web::Outage outage{"etcdserver: this member is starting; it is opening or importing its data", std::nullopt};
  return {probes_.answer(Probes::Clients::kHold, outage), "listener failed"};
}

Event Runner::serve() {
  Event result = service_->serve([this] { observer_.on_ready(ports_.urls()); }, observer_.on_catching_up);
  const bool is_stopped = std::holds_alternative<event::Stopped>(result);
  const bool may_be_downgraded = is_stopped && service_->may_be_downgraded();
  if (close()) {
    if (may_be_downgraded || (is_stopped && config_.hold_cluster_version)) keep_way_back();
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

// An older Go etcd may start on the directory next. It needs a Raft snapshot after a downgrade, and a database even if the
// member keeps none.
void Runner::keep_way_back() {
  // Opening the store for writing would hide that this run has written to it (storage/leveldb/left_over.h).
  const auto member = offline::StoppedMember::open_read_only(disk_, config_.data_dir, [] { return false; }, config_.wal_dir);
  const base::Status written = member.ok() ? (*member)->leave_database(nullptr, /*is_settled=*/true) : member.status();
  if (!written.ok()) base::log::warn("cannot leave a database for an older etcd", {{"error", written}});
}

}  // namespace

void run(cluster::Config config, const Observer& observer, const std::stop_token& stop) {
  const Failure failure = Runner(std::move(config), observer, stop).live();
  observer.on_state(failure.error.ok() ? State::kStopped : State::kFailed, failure);
}

}  // namespace lifecycle
