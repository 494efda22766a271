#include "lifecycle/start/prediction.h"

#include <absl/strings/str_join.h>

#include <vector>

#include "base/log.h"
#include "datadir/repair/store_from_log.h"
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
    if (std::exchange(is_restarting_log_, std::holds_alternative<action::RestartLog>(action))) {
      steps_.push_back(log_repair.ok() ? "repairs the log from the store, and nothing is lost"
                                       : "cannot repair the log: " + datadir::cause_of(log_repair));
    }
    if (std::holds_alternative<action::FinishSwap>(action)) steps_.emplace_back("finishes or undoes an interrupted restore");
    if (std::holds_alternative<action::SetStoreAside>(action))
      steps_.emplace_back("sets the store aside, as member/snap is gone");
    if (const auto* const refusal = std::get_if<action::Refuse>(&action)) {
      steps_.push_back("exits: " + datadir::cause_of(refusal->failure.error));
    }
  }

  void pause(base::Duration /*time*/, const Done& done) override { done(event::Done()); }

  void replace_store(const action::ReplaceStore& replace, const Done& done) override {
    runs_ = false;
    if (replace.plan.has_diverged) return end("needs another member, because its store has diverged", done);
    if (!replace.plan.trusts_own_files()) return end("needs another member: " + replace.plan.cause, done);
    const base::Status repaired = datadir::repair_store_in_place(config_, trial_).status();
    if (repaired.ok())
      return end("repairs the store from its own log or export if no other member can, and nothing is lost", done);
    if (lacks_only_values_ && replace.plan.peers.empty()) {
      return end(
          "fails the requests that need that value until its key is overwritten or deleted, and compacted; if it exits "
          "instead, it needs `etcdutl salvage`: " +
              replace.plan.cause,
          done);
    }
    const std::string otherwise = "needs another member with a sound store, or else `etcdutl salvage`: " + replace.plan.cause;
    if (replace.plan.database != datadir::DatabaseRole::kWholeExport) return end(otherwise, done);
    // The export is no longer whole once the member has run.
    if (may_run_first_)
      return end("rebuilds the store from member/snap/db if the start needs that part, and otherwise " + otherwise, done);
    end("rebuilds the store from member/snap/db if no other member can repair it, and nothing is lost", done);
  }

  // A running member finds the damage that a start does not read.
  void run(const action::Run& /*run*/, datadir::SurveyedFiles files, const Done& done) override {
    runs_ = true;
    members_ = files.legacy.members();
    if (files.store.kind == datadir::FoundStore::Kind::kDatabase) return end("tries to import " + files.store.path, done);
    if (is_sound_) return end("runs", done);
    files = {};
    io::OverlayDisk unchanged(disk());
    const auto store = storage::LevelDbEngine::open(unchanged, config_.paths().store());
    if (!store.ok()) return done(event::OpenFailed{store.status()});
    const base::Status read = datadir::check_all_rows(**store);
    if (read.ok()) return end("runs, and needs none of the damaged parts", done);
    const std::unique_ptr<storage::EngineIterator> row = (*store)->iterate_outlines();
    for (row->seek(std::string(1, '\0')); row->valid();) row->next();
    may_run_first_ = true;
    lacks_only_values_ = row->status().ok();
    steps_.emplace_back(lacks_only_values_ ? "runs, and finds a damaged value"
                                           : "runs, unless it needs the damaged part of the store");
    done(event::Damaged{{datadir::cause_of(read)}});
  }

  // The default flags lead to none of these.
  void consult(const action::Consult& /*consult*/, const datadir::Survey& /*survey*/, const Done& done) override {
    end("waits", done);
  }
  void record_divergence(const action::RecordDivergence& /*record*/, const Done& done) override { end("waits", done); }
  void await_deletion(const action::AwaitDeletion& /*await*/, const Done& done) override { end("waits", done); }
  void halt(const action::Halt& /*halt*/, const Done& done) override { end("waits", done); }

 private:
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
  bool is_restarting_log_ = false, runs_ = false, lacks_only_values_ = false, may_run_first_ = false;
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
