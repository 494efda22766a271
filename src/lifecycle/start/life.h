// The life of a member is one loop: survey the data directory, plan, and act. The program, the simulator and `etcdutl check`
// all run this loop. They differ only in their Shell.
#pragma once

#include <functional>
#include <optional>

#include "base/clock.h"
#include "cluster/config.h"
#include "datadir/survey.h"
#include "io/disk.h"
#include "lifecycle/start/action.h"
#include "lifecycle/start/attempts.h"

namespace lifecycle {

// The actions that need time, ports, other members or a Node. Each calls `done` once, before it returns or later.
class Shell {
 public:
  using Done = std::function<void(Event)>;
  virtual ~Shell() = default;

  // Before each survey: makes the directory ready to be read. `is_waiting`: an operator may still restore into it.
  virtual Event enter_directory(bool /*is_waiting*/) { return event::Done(); }
  virtual io::Disk& disk() = 0;
  virtual const base::Clock& clock() = 0;
  virtual datadir::WaitForLock wait_for_store() { return nullptr; }
  virtual bool is_stopping() { return false; }
  // Before each action. Refuse and Stop are the last.
  virtual void announce(const Action& action) = 0;

  virtual void pause(base::Duration time, const Done& done) = 0;
  virtual void consult(const action::Consult& consult, const datadir::Survey& survey, const Done& done) = 0;
  virtual void record_divergence(const action::RecordDivergence& record, const Done& done) = 0;
  virtual void replace_store(const action::ReplaceStore& replace, const Done& done) = 0;
  // `failed` delays the member's next closing for a repair.
  virtual void run(datadir::Opening opening, datadir::SurveyedFiles files, const datadir::FailedRepairs& failed,
                   const Done& done) = 0;
  virtual void await_deletion(const action::AwaitDeletion& await, const Done& done) = 0;
  virtual void halt(const action::Halt& halt, const Done& done) = 0;
};

class Life {
 public:
  // Both outlive this. --force-new-cluster is cleared in `config` once it has had its effect.
  Life(cluster::Config& config, Shell& shell) : config_(config), shell_(shell) {}

  // Returns when the member has ended, or the shell is to finish an action later. The loop then goes on from its `done`.
  void run();
  const Attempts& attempts() const { return attempts_; }

 private:
  Action choose();
  void act(const Action& action);
  Event restart_log();
  void on_done(const Event& outcome);

  cluster::Config& config_;
  Shell& shell_;
  Attempts attempts_{config_};
  datadir::Survey survey_;
  datadir::SurveyedFiles files_;
  std::optional<Action> under_way_;
  std::optional<Action> end_;  // Stop or Refuse, because an action has ended so
  bool is_looping_ = false;
};

}  // namespace lifecycle
