// Runs the real loop of a start (lifecycle/start/life.h) on one thread, without pauses or peers, until the member is open.
#pragma once

#include <functional>
#include <utility>

#include "base/verify.h"
#include "datadir/data_dir.h"
#include "lifecycle/start/life.h"

class StartShell final : public lifecycle::Shell {
 public:
  struct Steps {
    // Opens the member with that configuration.
    std::function<base::Status(const cluster::Config&, datadir::Opening, datadir::SurveyedFiles)> open;
    // One try. The start fails with its error if that was with the peers. Null: the member runs as with --self-repair=false.
    std::function<base::Status(const recovery::RepairPlan&)> repair = nullptr;
  };

  // Ok if the member was opened.
  static base::Status start(cluster::Config config, io::Disk& disk, const Steps& steps) {
    config.self_repair = config.self_repair && steps.repair != nullptr;
    StartShell shell(config, disk, steps);
    lifecycle::Life(config, shell).run();
    return shell.error_;
  }

  io::Disk& disk() override { return disk_; }
  const base::Clock& clock() override { return clock_; }
  void announce(const lifecycle::Action& action) override {
    if (const auto* const refusal = std::get_if<lifecycle::action::Refuse>(&action)) error_ = refusal->failure.error;
  }
  void pause(base::Duration /*time*/, const Done& done) override { done(lifecycle::event::Done()); }

  // The caller has founded or joined already.
  void consult(const lifecycle::action::Consult& /*consult*/, const datadir::Survey& /*survey*/, const Done& done) override {
    done(lifecycle::event::Done());
  }

  void replace_store(const lifecycle::action::ReplaceStore& replace, const Done& done) override {
    const base::Status repaired = steps_.repair(replace.plan);
    if (repaired.ok() || replace.plan.source == recovery::RepairSource::kPeers)
      return done(lifecycle::done_or_failed(repaired));
    done(lifecycle::event::StoreNotReplaced{repaired, lifecycle::kRepairPatience});
  }

  void run(datadir::Opening opening, datadir::SurveyedFiles files, const datadir::FailedRepairs& /*failed*/,
           const Done& done) override {
    const base::Status opened = steps_.open(config_, opening, std::move(files));
    done(opened.ok() ? lifecycle::Event(lifecycle::event::Stopped()) : lifecycle::event::OpenFailed{opened});
  }

  // Only a member that has served gets here.
  void record_divergence(const lifecycle::action::RecordDivergence& /*record*/, const Done& /*done*/) override {
    VERIFY(false);
  }
  void await_deletion(const lifecycle::action::AwaitDeletion& /*await*/, const Done& /*done*/) override { VERIFY(false); }
  void halt(const lifecycle::action::Halt& /*halt*/, const Done& /*done*/) override { VERIFY(false); }

 private:
  StartShell(const cluster::Config& config, io::Disk& disk, const Steps& steps) : config_(config), disk_(disk), steps_(steps) {}

  const cluster::Config& config_;
  io::Disk& disk_;
  const Steps& steps_;
  const base::RealClock clock_;
  base::Status error_;
};

// Starts without repairs, and returns the open directory or the refusal.
inline base::Result<datadir::DataDir> start_on(const cluster::Config& config, io::Disk& disk,
                                               const discovery::PeerGetter& ask = nullptr) {
  base::Result<datadir::DataDir> data = base::Status(base::Code::kInternal, "not opened");
  const auto open = [&](const cluster::Config& current, datadir::Opening opening, datadir::SurveyedFiles files) {
    data = datadir::open_data_dir(current, disk, ask, opening, std::move(files));
    return data.status();
  };
  const base::Status started = StartShell::start(config, disk, {open});
  return started.ok() ? std::move(data) : started;
}
