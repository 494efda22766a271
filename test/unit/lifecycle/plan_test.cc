// What plan() decides, for single surveys, for sequences of attempts, and for every combination of facts.
#include "lifecycle/start/plan.h"

#include <doctest/doctest.h>

#include <functional>

#include "storage/damage.h"

namespace lifecycle {
namespace {

using namespace std::chrono_literals;
using datadir::Survey;
using PlanLog = Survey::Log::State;
using PlanStore = datadir::FoundStore::Kind;

const base::Status kCorrupt(base::Code::kDataLoss, "a bad checksum");
const base::Status kUnreadable(base::Code::kInternal, "input/output error", base::Cause::kIoError);
const event::StoreNotReplaced kNoPeer{base::Status(base::Code::kUnavailable, "connection refused")};

Survey sound_directory() {
  Survey survey;
  survey.log = {.state = PlanLog::kSound, .exists = true, .self = base::NodeId(7), .peers = {cluster::Member()}};
  survey.store = {.has_folder = true, .kind = PlanStore::kOurs};
  return survey;
}

// The loop of life.h, with a test in place of the directory and the shell.
struct Walk {
  explicit Walk(const char* cluster_state = "new", bool forces = false) {
    config.initial_cluster_state = cluster_state;
    attempts.forces_new_cluster = forces;
  }

  Action next() {
    config.force_new_cluster = attempts.forces_new_cluster;
    return plan(survey, config, attempts);
  }
  template <class Kind>
  bool wants() {
    return std::holds_alternative<Kind>(next());
  }
  // The next action must be of that kind, and has this outcome.
  template <class Kind>
  Kind take(const Event& outcome = event::Done()) {
    const Action action = next();
    REQUIRE(std::holds_alternative<Kind>(action));
    attempts.record(action, outcome);
    return std::get<Kind>(action);
  }
  // Returns how long the tries have lasted.
  base::Duration fail_repair() {
    base::Duration spent{0};
    while (wants<action::ReplaceStore>()) spent += take<action::ReplaceStore>(kNoPeer).pause;
    return spent;
  }

  cluster::Config config = cluster::Config::defaults();
  Survey survey = sound_directory();
  Attempts attempts{config};
};

TEST_CASE("plan: divergence is recorded before the repair, and the repaired member begins again") {
  for (const char* cluster_state : {"new", "auto"}) {
    Walk walk(cluster_state);
    const auto begin = [&walk] {
      if (walk.config.is_auto()) walk.take<action::Consult>();
    };
    begin();
    walk.take<action::Run>(event::Damaged{{"other data", true}});
    CHECK(walk.take<action::RecordDivergence>().cause == "other data");
    walk.survey.marks.store.divergence = "other data";
    begin();
    const recovery::RepairPlan repair = walk.take<action::ReplaceStore>().plan;
    CHECK((repair.self == base::NodeId(7) && repair.has_diverged && !repair.may_use_own_log));
    walk.survey.marks.store.divergence.reset();
    begin();
    CHECK(walk.wants<action::Run>());
  }
}

TEST_CASE("plan: damage counts for one repair, and a member that closed in vain serves for longer each time") {
  Walk walk;
  const event::Damaged damaged{{"a bad checksum"}, /*can_serve=*/true};
  const auto pause_in_service = [&walk] {
    return datadir::PastRepairs().backoff(0, std::get<action::Run>(walk.next()).failed_repairs);
  };
  for (const base::Duration pause : {10s, 20s, 40s, 80s, 160s, 320s, 600s, 600s}) {
    walk.take<action::Run>(damaged);
    CHECK((walk.fail_repair() == kRepairPatience));
    walk.take<action::GiveUpRepair>();
    CHECK((pause_in_service() == pause));
  }
  walk.take<action::Run>(damaged);
  CHECK((walk.take<action::ReplaceStore>().pause == 0s));
  CHECK((pause_in_service() == 0s));
}

TEST_CASE("plan: a closed member waits as long as its last try took") {
  Walk walk;
  walk.take<action::Run>(event::OpenFailed{kCorrupt});
  walk.take<action::ReplaceStore>(event::StoreNotReplaced{kNoPeer.result, 40s});
  CHECK((walk.take<action::ReplaceStore>(kNoPeer).pause == 40s));
  CHECK(walk.wants<action::GiveUpRepair>());
}

TEST_CASE("plan: a damaged member that turns out to be beyond repair is opened again if it can serve") {
  for (const bool can_serve : {true, false}) {
    Walk walk;
    walk.take<action::Run>(event::Damaged{{"a bad checksum"}, can_serve});
    walk.survey.log.state = PlanLog::kUnknown;
    CHECK((can_serve ? walk.wants<action::GiveUpRepair>() : walk.wants<action::Refuse>()));
  }
}

TEST_CASE("plan: a single member that damage has stopped tries its store once more before it exits") {
  Walk walk;
  walk.survey.log.peers.clear();
  const event::Damaged damaged{{"a bad checksum"}};
  for (int repairs = 0; repairs < 2; ++repairs) {
    walk.take<action::Run>(damaged);
    walk.fail_repair();
    walk.take<action::GiveUpRepair>();
    walk.take<action::Run>(damaged);
    if (repairs == 0) walk.take<action::ReplaceStore>();
  }
  walk.fail_repair();
  CHECK(walk.wants<action::Refuse>());
}

TEST_CASE("plan: the own log is used after the peers have had a try, and after an I/O error has lasted") {
  for (const auto& [is_alone, error, repairs] :
       {std::tuple(true, kCorrupt, 0), {false, kCorrupt, 1}, {true, kUnreadable, 3}, {false, kUnreadable, 3}}) {
    Walk walk;
    walk.survey.store = {.error = error, .has_folder = true};
    if (is_alone) walk.survey.log.peers.clear();
    for (int i = 0; i <= repairs; ++i) {
      if (i > 0) walk.take<action::GiveUpRepair>();
      CHECK(walk.take<action::ReplaceStore>(kNoPeer).plan.may_use_own_log == (i == repairs));
      walk.fail_repair();
    }
    CHECK((is_alone ? walk.wants<action::Refuse>() : walk.wants<action::GiveUpRepair>()));
  }
}

TEST_CASE("plan: damage that each initial check finds again leads on to the own log") {
  Walk walk;
  const event::Damaged damaged{.found = {"a bad checksum"}, .was_open = false};
  walk.take<action::Run>(damaged);
  walk.fail_repair();
  walk.take<action::GiveUpRepair>();
  walk.take<action::Run>(damaged);
  CHECK(walk.take<action::ReplaceStore>().plan.may_use_own_log);
}

TEST_CASE("plan: which failed openings lead to a repair") {
  struct Row {
    const char* rule;
    base::Status error;
    std::function<void(Walk&)> change;
    bool is_repaired;
  };
  const base::Status full(base::Code::kResourceExhausted, "no space left on device");
  const Row rows[] = {
      {"a damaged store with a sound log and peers", kCorrupt, [](Walk&) {}, true},
      {"the log is damaged too", kCorrupt, [](Walk& walk) { walk.survey.log.state = PlanLog::kDamaged; }, false},
      {"the store is not at fault", full, [](Walk&) {}, false},
      {"the member is alone", kCorrupt, [](Walk& walk) { walk.survey.log.peers.clear(); }, true},
      {"repairs are off", kCorrupt, [](Walk& walk) { walk.config.self_repair = false; }, false},
      {"the start is forced", kCorrupt, [](Walk& walk) { walk.attempts.forces_new_cluster = true; }, true},
  };
  for (const Row& row : rows) {
    CAPTURE(row.rule);
    Walk walk;
    row.change(walk);
    walk.take<action::Run>(event::OpenFailed{row.error});
    CHECK(walk.wants<action::ReplaceStore>() == row.is_repaired);
    if (!row.is_repaired) CHECK(std::get<action::Refuse>(walk.next()).failure.error == row.error);
  }
}

TEST_CASE("plan: the error of an opening does not count against the repaired store") {
  Walk walk;
  walk.take<action::Run>(event::OpenFailed{kCorrupt});
  walk.take<action::ReplaceStore>();
  CHECK(walk.wants<action::Run>());
}

TEST_CASE("plan: a log that cannot be read is restarted only after the error has lasted") {
  Walk walk;
  walk.survey.log = {.state = PlanLog::kUnknown, .exists = true, .error = kUnreadable, .misfit = kUnreadable};
  walk.survey.read_error = kUnreadable;
  walk.survey.took = 60s;  // It has waited for the store.
  base::Duration waited = walk.take<action::WaitForReads>().pause;
  walk.survey.took = 1225ms;
  while (!walk.attempts.survey_options().read_errors_have_lasted) {
    waited += walk.take<action::WaitForReads>().pause + walk.survey.took;
  }
  CHECK((waited == storage::kIoErrorPatience));
  walk.survey.log.state = PlanLog::kDamaged;
  walk.take<action::RestartLog>(event::LogNotRepaired{kCorrupt});
  CHECK(std::get<action::Refuse>(walk.next()).failure.error == kUnreadable);
}

TEST_CASE("plan: any refusal after a failed read waits, and the patience begins anew once all reads have succeeded") {
  const base::Status in_doubt(base::Code::kFailedPrecondition, "cannot choose");
  for (const char* cluster_state : {"new", "auto"}) {
    for (const bool is_in_mark : {true, false}) {
      Walk walk(cluster_state);
      is_in_mark ? walk.survey.marks.error = kUnreadable : walk.survey.store.error = in_doubt;
      CHECK(walk.wants<action::Refuse>());
      walk.survey.read_error = kUnreadable;
      while (walk.wants<action::WaitForReads>()) walk.take<action::WaitForReads>();
      CHECK(walk.wants<action::Refuse>());
      walk.attempts.record_survey(walk.survey);
      CHECK(walk.attempts.survey_options().read_errors_have_lasted);
      walk.attempts.record_survey(sound_directory());
      CHECK_FALSE(walk.attempts.survey_options().read_errors_have_lasted);
    }
  }
}

TEST_CASE("plan: an I/O error of an opening leads to a repair only if a read of the store fails too") {
  Walk walk;
  CHECK_FALSE(walk.attempts.survey_options().reads_whole_store);
  walk.take<action::Run>(event::OpenFailed{kUnreadable});
  CHECK((walk.attempts.needs_survey() && walk.attempts.survey_options().reads_whole_store));
  CHECK(walk.wants<action::Refuse>());
  walk.survey.store.error = walk.survey.read_error = kUnreadable;
  CHECK_FALSE(walk.take<action::ReplaceStore>().plan.may_use_own_log);
}

TEST_CASE("plan: --force-new-cluster holds for one opening") {
  Walk walk("new", /*forces=*/true);
  walk.take<action::Run>(event::OpenFailed{kCorrupt});
  CHECK(walk.take<action::ReplaceStore>().plan.peers.empty());
  walk.take<action::Run>(event::Damaged{{"a bad checksum"}});
  CHECK_FALSE(walk.attempts.forces_new_cluster);
  CHECK(walk.take<action::ReplaceStore>().plan.peers.size() == 1);
}

TEST_CASE("plan: what follows when a member closes") {
  struct Row {
    const char* rule;
    const char* cluster_state;
    Event result;
    Action next;
  };
  const Row rows[] = {
      {"a deletion may still be under way", "auto", event::FilesLost{kCorrupt, true}, action::AwaitDeletion()},
      {"a lone member must not found an empty cluster", "auto", event::FilesLost{kCorrupt, false}, action::Halt()},
      {"an operator's removal is final", "auto", event::Removed{false}, action::Stop()},
      {"a member that was forced out joins again", "auto", event::Removed{true}, action::StartOver()},
      {"but only with auto", "existing", event::Removed{true}, action::Stop()},
  };
  for (const Row& row : rows) {
    CAPTURE(row.rule);
    Walk walk(row.cluster_state);
    if (walk.config.is_auto()) walk.take<action::Consult>();
    walk.take<action::Run>(row.result);
    CHECK_FALSE(walk.attempts.needs_survey());
    CHECK(walk.next().index() == row.next.index());
  }
}

// The walk with this number. Each fact takes its next digit, in a base of its own; false: the number is too large.
bool set_facts(size_t number, Walk& walk) {
  const auto pick = [&number](size_t choices) { return std::exchange(number, number / choices) % choices; };
  Survey& survey = walk.survey;
  const base::Status in_doubt(base::Code::kFailedPrecondition, "fits both");
  const Survey::Log logs[] = {
      survey.log,
      {.state = PlanLog::kSound, .exists = true, .self = base::NodeId(7)},
      {.state = PlanLog::kSound, .exists = true, .misfit = kCorrupt, .start = base::Index(9), .peers = survey.log.peers},
      {.state = PlanLog::kSound, .exists = true, .start = base::Index(9), .peers = survey.log.peers},
      {.state = PlanLog::kDamaged, .exists = true, .error = kCorrupt, .misfit = kCorrupt},
      {.state = PlanLog::kUnknown, .exists = true, .error = kUnreadable, .misfit = kUnreadable},
      {.state = PlanLog::kLost, .error = kCorrupt},
      {.state = PlanLog::kUnknown, .error = in_doubt, .is_at_default_place = true}};
  const Survey::Store stores[] = {{.has_folder = true, .kind = PlanStore::kOurs, .head = {.index = base::Index(3)}},
                                  {.kind = PlanStore::kDatabase, .head = {.index = base::Index(3)}},
                                  {.kind = PlanStore::kDatabase},
                                  {},
                                  {.error = kCorrupt, .has_folder = true},
                                  {.error = kUnreadable, .has_folder = true},
                                  {.error = in_doubt, .has_folder = true}};
  survey.log = logs[pick(std::size(logs))];
  survey.store = stores[pick(std::size(stores))];
  survey.snap_folder = static_cast<Survey::SnapFolder>(pick(4));
  if (pick(2) == 1) survey.marks.error = kUnreadable;
  for (const base::Status& error : {survey.log.error, survey.store.error, survey.marks.error}) {
    if (error == kUnreadable) survey.read_error = error;
  }
  if (pick(2) == 1) survey.marks.store.divergence = "other data";
  if (pick(2) == 1) survey.marks.exclusion.emplace();
  if (pick(2) == 1 && !survey.log.exists) survey.half_placed_restore = in_doubt;
  walk.config.initial_cluster_state = pick(2) == 1 ? "auto" : "new";
  walk.config.self_repair = pick(2) == 1;
  walk.config.existing_cluster = pick(2) == 1;
  walk.attempts.forces_new_cluster = pick(2) == 1;
  walk.attempts.start.is_admitted = walk.config.is_auto() && pick(2) == 1;
  return number == 0;
}

// The first invariant of plan.h that the next action breaks; null if there is none.
const char* broken_invariant(Walk& walk) {
  const Survey& survey = walk.survey;
  const Action action = walk.next();
  const bool is_readable = survey.marks.error.ok() && survey.store.error.ok();
  if (std::holds_alternative<action::Run>(action)) {
    if (!is_readable || !survey.log.misfit.ok()) return "runs on files with an error";
    if (!survey.log.exists && (survey.store.head.holds_data() || !survey.half_placed_restore.ok())) return "founds over data";
    if (survey.marks.exclusion && !walk.config.force_new_cluster) return "runs although it is excluded";
  } else if (const auto* const replace = std::get_if<action::ReplaceStore>(&action)) {
    if (!walk.config.self_repair || survey.log.state != PlanLog::kSound) return "replaces a store without a sound log";
    if (survey.store.error.ok() && survey.log.misfit.ok() && !survey.marks.store.divergence &&
        survey.snap_folder != Survey::SnapFolder::kMissing) {
      return "replaces a sound store";
    }
    const bool may_pass = survey.store.error == kUnreadable || !survey.marks.error.ok();
    if (replace->plan.may_use_own_log && (may_pass || survey.marks.store.divergence)) return "rebuilds too early, or in vain";
    if (survey.marks.store.divergence && replace->plan.peers.empty()) return "replaces a diverged store without another copy";
  } else if (std::holds_alternative<action::RestartLog>(action)) {
    if (!walk.config.self_repair || survey.log.state != PlanLog::kDamaged) return "restarts a log that may be sound";
  } else if (const auto* const aside = std::get_if<action::SetStoreAside>(&action)) {
    if (!is_readable || survey.snap_folder == Survey::SnapFolder::kFilled) return "sets a store aside unasked";
    if (aside->has_log && (!survey.log.misfit.ok() || survey.log.start > base::Index(0)))
      return "cannot rebuild what it sets aside";
  }
  return nullptr;
}

TEST_CASE("plan: no combination of facts loses data, or acts on an error that may pass") {
  std::set<size_t> kinds;
  for (size_t number = 0;; ++number) {
    Walk walk;
    if (!set_facts(number, walk)) break;
    kinds.insert(walk.next().index());
    if (const char* const broken = broken_invariant(walk)) FAIL("combination ", number, ": ", std::string(broken));
  }
  CHECK(kinds.size() == 7);  // Run, Refuse, Consult, SetStoreAside, WaitForReads, RestartLog and ReplaceStore
}

}  // namespace
}  // namespace lifecycle
