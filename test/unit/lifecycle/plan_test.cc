// What plan() decides, for single surveys, for sequences of attempts, and for every combination of facts.
#include "lifecycle/start/plan.h"

#include <doctest/doctest.h>

#include <functional>
#include <set>
#include <vector>

#include "storage/damage.h"

namespace lifecycle {
namespace {

using namespace std::chrono_literals;
using datadir::Survey;
using recovery::RepairSource;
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
  RepairSource fail_try() { return take<action::ReplaceStore>(kNoPeer).plan.source; }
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
    walk.take<action::Restart>(event::Damaged{{"other data", true}});
    CHECK(walk.take<action::RecordDivergence>().cause == "other data");
    walk.survey.marks.store.divergence = "other data";
    walk.survey.store.database = datadir::DatabaseRole::kExport;
    begin();
    const recovery::RepairPlan repair = walk.take<action::ReplaceStore>().plan;
    CHECK((repair.self == base::NodeId(7) && repair.has_diverged && repair.source == RepairSource::kPeers));
    walk.survey.marks.store.divergence.reset();
    begin();
    CHECK(walk.wants<action::Restart>());
  }
}

TEST_CASE("plan: damage counts for one repair, and a member that closed in vain serves for longer each time") {
  Walk walk;
  const event::Damaged damaged{{"a bad checksum"}, /*can_serve=*/true};
  const auto pause_in_service = [&walk] {
    REQUIRE(walk.wants<action::Restart>());
    return datadir::PastRepairs().backoff(0, walk.attempts.failed_repairs);
  };
  for (const base::Duration pause : {10s, 20s, 40s, 80s, 160s, 320s, 600s, 600s}) {
    walk.take<action::Restart>(damaged);
    CHECK((walk.fail_repair() == kRepairPatience));
    walk.take<action::GiveUpRepair>();
    CHECK((pause_in_service() == pause));
  }
  walk.take<action::Restart>(damaged);
  CHECK((walk.take<action::ReplaceStore>().pause == 0s));
  CHECK((pause_in_service() == 0s));
}

TEST_CASE("plan: a closed member waits as long as its last try took") {
  Walk walk;
  walk.take<action::Restart>(event::OpenFailed{kCorrupt});
  walk.take<action::ReplaceStore>(event::StoreNotReplaced{kNoPeer.result, 40s});
  CHECK((walk.take<action::ReplaceStore>(kNoPeer).pause == 40s));
  CHECK(walk.wants<action::GiveUpRepair>());
}

TEST_CASE("plan: the pause doubles while the member's own disk refuses the data") {
  Walk walk;
  walk.survey.store = {.error = kCorrupt, .has_folder = true, .database = datadir::DatabaseRole::kLostResults};
  const event::StoreNotReplaced full{{recovery::RepairResult::Outcome::kLocalFault, {base::Code::kResourceExhausted, "full"}}};
  for (const int pause_ms : {0, 500, 1000, 2000, 4000, 8000, 8000}) {
    if (walk.wants<action::GiveUpRepair>()) walk.take<action::GiveUpRepair>();
    CHECK((walk.take<action::ReplaceStore>(full).pause == std::chrono::milliseconds(pause_ms)));
  }
}

TEST_CASE("plan: a damaged member that turns out to be beyond repair is opened again if it can serve") {
  for (const bool can_serve : {true, false}) {
    Walk walk;
    walk.take<action::Restart>(event::Damaged{{"a bad checksum"}, can_serve});
    walk.survey.log.state = PlanLog::kUnknown;
    walk.attempts.stops_by_damage = 2;
    CHECK((can_serve ? walk.wants<action::GiveUpRepair>() : walk.wants<action::Refuse>()));
  }
}

TEST_CASE("plan: a single member that damage has stopped tries its store once more before it exits") {
  Walk walk;
  walk.survey.log.peers.clear();
  walk.survey.store.database = datadir::DatabaseRole::kExport;
  const event::Damaged damaged{{"a bad checksum"}};
  for (int repairs = 0; repairs < 2; ++repairs) {
    walk.take<action::Restart>(damaged);
    walk.fail_repair();
    walk.take<action::GiveUpRepair>();
    walk.take<action::Restart>(damaged);
    if (repairs == 0) walk.take<action::ReplaceStore>();
  }
  walk.fail_repair();
  const action::Refuse refusal = std::get<action::Refuse>(walk.next());
  CHECK((refusal.lacks_source && refusal.failure.error.text().contains("etcdutl salvage")));
}

TEST_CASE("plan: each try names one source: the database file, the recent writes, and then the peers") {
  using enum RepairSource;
  using Role = datadir::DatabaseRole;
  struct Row {
    const char* rule;
    Role database;
    base::Status store_error;  // ok: the running member has found the damage
    bool needs_peer;
    std::vector<RepairSource> sources;
  };
  const Row rows[] = {
      {"the store does not open", Role::kExport, kCorrupt, false, {kDatabaseFile, kRecentWrites, kPeers, kPeers}},
      {"there is no file", Role::kNone, kCorrupt, false, {kRecentWrites, kPeers}},
      {"the store opens", Role::kExport, {}, false, {kDatabaseFile, kPeers}},
      {"the running member has found the file damaged", Role::kExport, {}, true, {kPeers}},
      {"only Go etcd knew the results", Role::kLostResults, kCorrupt, false, {kPeers}},
      {"an I/O error may pass", Role::kExport, kUnreadable, false, {kPeers}},
  };
  for (const Row& row : rows) {
    CAPTURE(row.rule);
    Walk walk;
    if (row.store_error.ok()) walk.take<action::Restart>(event::Damaged{{"a bad checksum", false, row.needs_peer}, true});
    walk.survey.store = {.error = row.store_error, .has_folder = true, .database = row.database};
    for (const RepairSource source : row.sources) CHECK(walk.fail_try() == source);
  }
}

TEST_CASE("plan: the own files are used once an I/O error has lasted") {
  for (const bool is_alone : {true, false}) {
    Walk walk;
    if (is_alone) walk.survey.log.peers.clear();
    walk.take<action::Restart>(event::OpenFailed{kUnreadable});
    walk.survey.store = {.error = kUnreadable, .has_folder = true, .database = datadir::DatabaseRole::kExport};
    walk.survey.read_error = kUnreadable;
    base::Duration waited{0};
    while (waited < storage::kIoErrorPatience) {
      CHECK(walk.attempts.survey_options().reads_whole_store);
      if (walk.wants<action::GiveUpRepair>()) walk.take<action::GiveUpRepair>();
      if (!is_alone) CHECK(std::get<action::ReplaceStore>(walk.next()).plan.source == RepairSource::kPeers);
      waited += is_alone ? walk.take<action::WaitForReads>().pause : walk.take<action::ReplaceStore>(kNoPeer).pause;
    }
    if (!is_alone) walk.fail_repair(), walk.take<action::GiveUpRepair>();
    CHECK(walk.fail_try() == RepairSource::kDatabaseFile);
    walk.fail_repair();
    CHECK((is_alone ? walk.wants<action::Refuse>() : walk.wants<action::GiveUpRepair>()));
  }
}

TEST_CASE("plan: own files that have given a store which fails are not used again") {
  for (const Event& failure : {Event(event::OpenFailed{kCorrupt}), Event(event::Damaged{{"a bad row"}})}) {
    Walk walk;
    walk.survey.store.database = datadir::DatabaseRole::kExport;
    walk.take<action::Restart>(failure);
    CHECK(walk.take<action::ReplaceStore>().plan.source == RepairSource::kDatabaseFile);
    walk.take<action::Restart>(failure);
    CHECK(walk.fail_try() == RepairSource::kPeers);
  }
}

TEST_CASE("plan: how the member is opened") {
  struct Row {
    const char* rule;
    std::function<void(Walk&)> change;
    Action expected;
  };
  const auto go_has_run = [](Walk& walk) { walk.survey.store.kind = PlanStore::kDatabase; };
  const Row rows[] = {
      {"it has a log and a store", [](Walk&) {}, action::Restart()},
      {"Go etcd has run here", go_has_run, action::TakeOver()},
      {"the directory is empty", [](Walk& walk) { walk.survey = {}; }, action::Found()},
      {"and the cluster exists", [](Walk& walk) { walk.survey = {}, walk.config.existing_cluster = true; }, action::Join()},
      {"and the flag means nothing", [](Walk& walk) { walk.survey = {}, walk.attempts.forces_new_cluster = true; },
       action::Found()},
      {"Go etcd was killed in its first start", [&](Walk& walk) { go_has_run(walk), walk.survey.log.is_empty = true; },
       action::Found{true}},
      {"the start is forced", [](Walk& walk) { walk.attempts.forces_new_cluster = true; }, action::ForceNewCluster()},
      {"on Go's data", [&](Walk& walk) { go_has_run(walk), walk.attempts.forces_new_cluster = true; },
       action::ForceNewCluster{true}},
  };
  for (const Row& row : rows) {
    CAPTURE(row.rule);
    Walk walk;
    row.change(walk);
    REQUIRE(walk.next().index() == row.expected.index());
    CHECK(opening_of(walk.next()).value().imports_database == opening_of(row.expected).value().imports_database);
  }
}

TEST_CASE("plan: a restored cluster draws its id once") {
  Walk walk("auto");
  const auto draws = [&walk] { return std::get<action::Consult>(walk.next()).draws_cluster_id; };
  CHECK_FALSE(draws());
  walk.survey.log.restored_voters = {base::NodeId(7)};
  CHECK_FALSE(draws());
  walk.survey.log.cluster_id = cluster::cluster_id({base::NodeId(7)});
  CHECK(draws());
  walk.survey.log.restored_voters.emplace_back(8);
  CHECK(draws());
  walk.survey.marks.is_renamed = true;
  CHECK_FALSE(draws());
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
    walk.survey.store.database = datadir::DatabaseRole::kExport;
    row.change(walk);
    walk.attempts.record(walk.next(), event::OpenFailed{row.error});
    CHECK(walk.wants<action::ReplaceStore>() == row.is_repaired);
    if (!row.is_repaired) CHECK(std::get<action::Refuse>(walk.next()).failure.error == row.error);
  }
}

TEST_CASE("plan: the error of an opening does not count against the repaired store") {
  Walk walk;
  walk.take<action::Restart>(event::OpenFailed{kCorrupt});
  walk.take<action::ReplaceStore>();
  CHECK(walk.wants<action::Restart>());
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

TEST_CASE("plan: the repair of a log waits for its own failed reads, and counts the time that they take") {
  const event::LogNotRepaired failed_read{{base::Code::kUnavailable, "input/output error", base::Cause::kIoError}, 8s};
  for (const char* cluster_state : {"new", "auto"}) {
    Walk walk(cluster_state);
    walk.survey.log = {.state = PlanLog::kDamaged, .exists = true, .error = kCorrupt, .misfit = kCorrupt};
    for (int tries = 0; tries < 3; ++tries) {
      CHECK_FALSE(walk.attempts.survey_options().read_errors_have_lasted);
      walk.take<action::RestartLog>(failed_read);
      walk.take<action::WaitForReads>();
      walk.attempts.record_survey(walk.survey);
    }
    CHECK(walk.attempts.survey_options().read_errors_have_lasted);
    CHECK(walk.wants<action::RestartLog>());
  }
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
  walk.take<action::Restart>(event::OpenFailed{kUnreadable});
  CHECK((walk.attempts.needs_survey() && walk.attempts.survey_options().reads_whole_store));
  CHECK(walk.wants<action::Refuse>());
  walk.survey.store.error = walk.survey.read_error = kUnreadable;
  CHECK(walk.fail_try() == RepairSource::kPeers);
}

TEST_CASE("plan: --force-new-cluster holds for one opening") {
  Walk walk("new", /*forces=*/true);
  walk.survey.store.database = datadir::DatabaseRole::kExport;
  walk.take<action::ForceNewCluster>(event::OpenFailed{kCorrupt});
  Walk without_file = walk;
  without_file.fail_try();
  CHECK(without_file.wants<action::Refuse>());
  walk.take<action::ReplaceStore>();
  walk.take<action::ForceNewCluster>(event::Damaged{{"a bad checksum"}});
  CHECK_FALSE(walk.attempts.forces_new_cluster);
  CHECK(walk.fail_try() == RepairSource::kPeers);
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
    walk.take<action::Restart>(row.result);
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
  if (pick(2) == 1) survey.store.database = datadir::DatabaseRole::kExport;
  return number == 0;
}

// The first invariant of plan.h that the action breaks; null if there is none.
const char* broken_invariant(const Walk& walk, const Action& action) {
  const Survey& survey = walk.survey;
  const bool is_readable = survey.marks.error.ok() && survey.store.error.ok();
  if (const std::optional<datadir::Opening> opening = opening_of(action)) {
    if (!is_readable || !survey.log.misfit.ok()) return "runs on files with an error";
    if (!survey.log.exists && (survey.store.head.holds_data() || !survey.half_placed_restore.ok())) return "founds over data";
    if (survey.marks.exclusion && !walk.config.force_new_cluster) return "runs although it is excluded";
    if (walk.config.is_auto() && !walk.attempts.start.is_admitted) return "runs without asking the others";
    if (opening->is_first_start() == survey.log.exists) return "founds on a log, or restarts without one";
  } else if (const auto* const replace = std::get_if<action::ReplaceStore>(&action)) {
    if (!walk.config.self_repair || survey.log.state != PlanLog::kSound) return "replaces a store without a sound log";
    if (survey.store.error.ok() && survey.log.misfit.ok() && !survey.marks.store.divergence &&
        survey.snap_folder != Survey::SnapFolder::kMissing && walk.attempts.start.store_error.ok()) {
      return "replaces a sound store";
    }
    const bool may_pass = (survey.store.error == kUnreadable || !survey.marks.error.ok()) &&
                          !walk.attempts.survey_options().read_errors_have_lasted;
    const bool asks_peers = replace->plan.source == RepairSource::kPeers;
    if (!asks_peers && (may_pass || survey.marks.store.divergence)) return "rebuilds too early, or in vain";
    if (asks_peers && (replace->plan.peers.empty() || walk.config.force_new_cluster)) return "asks peers that it does not have";
  } else if (std::holds_alternative<action::RestartLog>(action)) {
    if (!walk.config.self_repair || survey.log.state != PlanLog::kDamaged) return "restarts a log that may be sound";
  } else if (const auto* const aside = std::get_if<action::SetStoreAside>(&action)) {
    if (!is_readable || survey.snap_folder == Survey::SnapFolder::kFilled) return "sets a store aside unasked";
    if (aside->has_log && (!survey.log.misfit.ok() || survey.log.start > base::Index(0)))
      return "cannot rebuild what it sets aside";
  }
  return nullptr;
}

// The ways in which the action can end without ending the process. The directory stays as it is.
std::vector<Event> outcomes_of(const Action& action) {
  const base::Duration long_time = storage::kIoErrorPatience;
  if (opening_of(action)) {
    return {event::OpenFailed{kCorrupt},
            event::Damaged{{"a bad checksum"}, true},
            event::Damaged{{"other data", true}},
            event::FilesLost{kCorrupt, true},
            event::FilesLost{kCorrupt, false},
            event::Removed{true},
            event::Removed{false}};
  }
  if (std::holds_alternative<action::ReplaceStore>(action)) return {event::StoreNotReplaced{kNoPeer.result, long_time}};
  if (std::holds_alternative<action::RestartLog>(action)) return {event::LogNotRepaired{kCorrupt}};
  if (std::holds_alternative<action::Consult>(action)) return {event::Done()};
  return {};
}

struct Exploration {
  static constexpr int kActionsMax = 4;

  void follow(Walk& walk, int depth = 1) {
    const Action action = walk.next();
    kinds.insert(action.index());
    was_admitted = was_admitted || walk.attempts.start.is_admitted;
    if (const char* const broken = broken_invariant(walk, action)) FAIL("combination ", number, ": ", std::string(broken));
    if (depth == kActionsMax) return;
    const Attempts before = walk.attempts;
    for (const Event& outcome : outcomes_of(action)) {
      walk.attempts = before;
      walk.attempts.record(action, outcome);
      follow(walk, depth + 1);
    }
  }

  size_t number = 0;
  std::set<size_t> kinds;
  bool was_admitted = false;
};

TEST_CASE("plan: no combination of facts and outcomes loses data, or acts on an error that may pass") {
  Exploration explored;
  const Walk sound;
  for (Walk walk = sound; set_facts(explored.number, walk); walk = sound, ++explored.number) explored.follow(walk);
  for (bool Survey::* const comes_first : {&Survey::has_interrupted_swap, &Survey::needs_upgrade}) {
    Walk walk;
    walk.survey.*comes_first = true;
    explored.follow(walk);
  }
  CHECK(explored.was_admitted);
  CHECK(explored.kinds.size() == std::variant_size_v<Action>);
}

}  // namespace
}  // namespace lifecycle
