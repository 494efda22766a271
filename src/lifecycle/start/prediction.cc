#include "lifecycle/start/prediction.h"

#include <absl/strings/str_join.h>

#include <vector>

#include "base/log.h"
#include "datadir/repair/damaged_values.h"
#include "datadir/repair/log_repair.h"
#include "datadir/repair/recent_writes.h"
#include "io/overlay_disk.h"
#include "lifecycle/start/life.h"
#include "storage/leveldb/leveldb_engine.h"

namespace lifecycle {
namespace {

class Prediction final : public Shell {
 public:
  Prediction(cluster::Config& config, io::Disk& disk, bool is_sound) : config_(config), trial_(disk), is_sound_(is_sound) {}

  PredictedStart tell() {
    life_.run();
    return {"it " + absl::StrJoin(steps_, "; then it "), runs_, members_};
  }

  io::Disk& disk() override { return trial_; }
  const base::Clock& clock() override { return clock_; }

  void announce(const Action& action) override {
    const base::Status& log_repair = life_.attempts().start.log_repair_error;
    const bool has_tried = std::exchange(is_restarting_log_, std::holds_alternative<action::RestartLog>(action));
    if (has_tried && !datadir::is_failed_read(log_repair)) {
      steps_.push_back(log_repair.ok() ? "repairs the log, which then continues the member's data"
                                       : "cannot repair the log: " + datadir::cause_of(log_repair));
    }
    if (std::holds_alternative<action::FinishSwap>(action)) steps_.emplace_back("finishes or undoes an interrupted restore");
    if (std::holds_alternative<action::SetStoreAside>(action))
      steps_.emplace_back("sets the store aside, as member/snap is gone");
    if (const auto* const refusal = std::get_if<action::Refuse>(&action)) {
      const std::string cause = datadir::cause_of(refusal->failure.error);
      runs_ = false;
      steps_.push_back(refusal->lacks_source ? without_source(cause, /*has_peers=*/false) : "exits: " + cause);
    }
  }

  void pause(base::Duration /*time*/, const Done& done) override { done(event::Done()); }

  void replace_store(const action::ReplaceStore& replace, const Done& done) override {
    runs_ = false;
    const recovery::RepairPlan& plan = replace.plan;
    if (plan.source == recovery::RepairSource::kPeers) {
      if (plan.has_diverged) return end("needs another member, because its store has diverged", done);
      return end(plan.trusts_own_files ? without_source(plan.cause, /*has_peers=*/true) : "needs another member: " + plan.cause,
                 done);
    }
    const bool uses_file = plan.source == recovery::RepairSource::kDatabaseFile;
    const base::Status usable = uses_file ? recovery::check_database_file(config_, trial_, plan)
                                          : datadir::take_back_recent_writes(config_, trial_).status();
    if (!usable.ok()) return done(event::StoreNotReplaced{usable});
    end(uses_file ? "rebuilds the store from member/snap/db and the log, and nothing is lost"
                  : "repairs the store from its own log, by applying its recent writes again",
        done);
  }

  // A running member finds the damage that a start does not read.
  void run(datadir::Opening opening, datadir::SurveyedFiles files, const datadir::FailedRepairs& /*failed*/,
           const Done& done) override {
    runs_ = true;
    members_ = files.legacy.members();
    if (opening.imports_database) return end("tries to import " + files.store.path, done);
    if (is_sound_) return end("runs", done);
    files = {};
    io::OverlayDisk unchanged(disk());
    const auto store = storage::LevelDbEngine::open(unchanged, config_.paths().store());
    if (!store.ok()) return done(event::OpenFailed{store.status()});
    const base::Status read = datadir::check_all_rows(**store);
    if (read.ok()) return end("runs, and needs none of the damaged parts", done);
    const std::unique_ptr<storage::EngineIterator> row = (*store)->iterate_outlines();
    for (row->seek(std::string(1, '\0')); row->valid();) row->next();
    lacks_only_values_ = row->status().ok();
    steps_.emplace_back(lacks_only_values_ ? "runs, and finds a damaged value"
                                           : "runs, unless it needs the damaged part of the store");
    if (lacks_only_values_ && datadir::can_rewrite_values(trial_, config_)) {
      runs_ = false;
      return end("repairs the store from member/snap/db, and nothing is lost", done);
    }
    done(event::Damaged{.found = {datadir::cause_of(read)}, .was_open = false});
  }

  // The default flags lead to none of these.
  void consult(const action::Consult& /*consult*/, const datadir::Survey& /*survey*/, const Done& done) override {
    end("waits", done);
  }
  void record_divergence(const action::RecordDivergence& /*record*/, const Done& done) override { end("waits", done); }
  void await_deletion(const action::AwaitDeletion& /*await*/, const Done& done) override { end("waits", done); }
  void halt(const action::Halt& /*halt*/, const Done& done) override { end("waits", done); }

 private:
  std::string without_source(const std::string& cause, bool has_peers) const {
    if (!lacks_only_values_ || has_peers) return "needs another member with a sound store, or else `etcdutl salvage`: " + cause;
    return "fails the requests that need that value until its key is overwritten or deleted, and compacted; if it exits "
           "instead, it needs `etcdutl salvage`: " +
           cause;
  }

  void end(std::string step, const Done& done) {
    steps_.push_back(std::move(step));
    done(event::Stopped());
  }

  cluster::Config& config_;
  io::OverlayDisk trial_;
  const bool is_sound_;
  const base::RealClock clock_;
  Life life_{config_, *this};
  std::vector<std::string> steps_;
  std::vector<cluster::Member> members_;
  bool is_restarting_log_ = false, runs_ = false, lacks_only_values_ = false;
};

}  // namespace

PredictedStart predict_start(cluster::Config config, io::Disk& disk, bool is_sound) {
  // The trial must not log repairs that have not happened.
  const base::log::Level level = base::log::level();
  base::log::set_level(base::log::Level::kFatal);
  PredictedStart start = Prediction(config, disk, is_sound).tell();
  base::log::set_level(level);
  return start;
}

}  // namespace lifecycle
