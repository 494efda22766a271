// The transitions of a member's life.
#include "lifecycle/state_machine.h"

#include <doctest/doctest.h>

#include <functional>

namespace lifecycle {
namespace {

const base::Status kCorrupt(base::Code::kDataLoss, "a bad checksum");

cluster::Config config_with(const char* cluster_state, bool forces = false) {
  cluster::Config config = cluster::Config::defaults();
  config.initial_cluster_state = cluster_state;
  config.force_new_cluster = forces;
  return config;
}

datadir::DirectoryState damaged_store() {
  datadir::DirectoryState directory;
  directory.log = datadir::DirectoryState::Log::kSound;
  directory.self = base::NodeId(7);
  directory.peers.emplace_back();
  directory.store_damage = datadir::StoreFinding{"a bad checksum"};
  return directory;
}

State after(StateMachine& machine, const Event& result) {
  machine.step(result);
  return machine.state();
}

StateMachine serving(const cluster::Config& config) {
  StateMachine machine(config);
  if (machine.state() == State::kWaiting) machine.step(event::Done());
  REQUIRE(after(machine, event::Inspected()) == State::kOpening);
  REQUIRE(after(machine, event::Done()) == State::kServing);
  return machine;
}

TEST_CASE("lifecycle: divergence is recorded before the repair, and the repaired member starts from the first state") {
  for (const auto& [cluster_state, first] : {std::pair("new", State::kInspecting), std::pair("auto", State::kWaiting)}) {
    CAPTURE(cluster_state);
    StateMachine machine = serving(config_with(cluster_state));
    CHECK(after(machine, event::Damaged{{"other data", true}}) == State::kRecording);
    CHECK(machine.verdict() == "other data");
    REQUIRE(after(machine, event::Done()) == first);
    if (first == State::kWaiting) machine.step(event::Done());
    CHECK(after(machine, event::Inspected{damaged_store()}) == State::kRepairing);
    CHECK(machine.plan().self == base::NodeId(7));
    CHECK(after(machine, event::Done()) == first);
  }
}

TEST_CASE("lifecycle: damage counts for one repair, and a member that closed in vain serves for longer each time") {
  using namespace std::chrono_literals;
  StateMachine machine = serving(config_with("new"));
  const auto close_and_reopen = [&machine](const Event& result) {
    REQUIRE(after(machine, event::Damaged{{"a bad checksum"}, /*can_serve=*/true}) == State::kInspecting);
    CHECK(machine.open_error() == kCorrupt);
    REQUIRE(after(machine, event::Inspected{damaged_store()}) == State::kRepairing);
    REQUIRE(after(machine, result) == State::kInspecting);
    CHECK(machine.open_error().ok());
    REQUIRE(after(machine, event::Inspected()) == State::kOpening);
    machine.step(event::Done());
    return machine.repair_pause();
  };
  for (const base::Duration pause : {10s, 20s, 40s, 80s, 160s, 320s, 600s, 600s}) {
    CHECK((close_and_reopen(event::NoSnapshot()) == pause));
  }
  CHECK((close_and_reopen(event::Done()) == 0s));
}

TEST_CASE("lifecycle: a damaged member that turns out to be beyond repair is opened again if it can serve") {
  for (const bool can_serve : {true, false}) {
    StateMachine machine = serving(config_with("new"));
    machine.step(event::Damaged{{"a bad checksum"}, can_serve});
    CHECK(after(machine, event::Inspected()) == (can_serve ? State::kInspecting : State::kFailed));
  }
}

TEST_CASE("lifecycle: the own log is used after the peers have had a try, and after an I/O error has lasted") {
  const base::Status io_error(base::Code::kInternal, "input/output error", base::Cause::kIoError);
  for (const auto& [is_alone, error, tries] :
       {std::tuple(true, kCorrupt, 0), {false, kCorrupt, 1}, {true, io_error, 3}, {false, io_error, 3}}) {
    datadir::DirectoryState directory = damaged_store();
    if (is_alone) directory.peers.clear();
    StateMachine machine(config_with("new"));
    for (int i = 0; i <= tries; ++i) {
      machine.step(event::Inspected());
      machine.step(event::OpenFailed{error});
      REQUIRE(after(machine, event::Inspected{directory}) == State::kRepairing);
      CHECK(machine.plan().may_use_own_log == (i == tries));
      machine.step(event::NoSnapshot());
    }
    CHECK(machine.state() == (is_alone ? State::kFailed : State::kInspecting));
  }
}

TEST_CASE("lifecycle: which failed openings lead to a repair") {
  using Directory = datadir::DirectoryState;
  struct Row {
    const char* rule;
    std::function<void(cluster::Config&, Directory&)> change;
    State next;
  };
  const Row rows[] = {
      {"a damaged store with a sound log and peers", [](cluster::Config&, Directory&) {}, State::kRepairing},
      {"the log is damaged too", [](cluster::Config&, Directory& d) { d.log = Directory::Log::kDamaged; }, State::kFailed},
      {"the store is not at fault", [](cluster::Config&, Directory& d) { d.store_damage.reset(); }, State::kFailed},
      {"the member is alone", [](cluster::Config&, Directory& d) { d.peers.clear(); }, State::kRepairing},
      {"repairs are off", [](cluster::Config& c, Directory&) { c.self_repair = false; }, State::kFailed},
      {"the start is forced", [](cluster::Config& c, Directory&) { c.force_new_cluster = true; }, State::kRepairing},
  };
  for (const Row& row : rows) {
    CAPTURE(row.rule);
    cluster::Config config = config_with("new");
    Directory directory = damaged_store();
    row.change(config, directory);
    StateMachine machine(config);
    machine.step(event::Inspected());
    REQUIRE(after(machine, event::OpenFailed{kCorrupt}) == State::kInspecting);
    CHECK(after(machine, event::Inspected{directory}) == row.next);
    if (row.next == State::kFailed) CHECK(machine.failure().error.text() == kCorrupt.text());
  }
}

TEST_CASE("lifecycle: the error of an opening does not count against the repaired store") {
  StateMachine machine(config_with("new"));
  for (const Event& result : std::initializer_list<Event>{event::Inspected(), event::OpenFailed{kCorrupt},
                                                          event::Inspected{damaged_store()}, event::Done()}) {
    machine.step(result);
  }
  CHECK(after(machine, event::Inspected()) == State::kOpening);
}

TEST_CASE("lifecycle: --force-new-cluster holds for one opening") {
  CHECK(StateMachine(config_with("new", true)).forces_new_cluster());
  StateMachine machine = serving(config_with("new", true));
  CHECK_FALSE(machine.forces_new_cluster());
  machine.step(event::Damaged{{"a bad checksum"}});
  CHECK(after(machine, event::Inspected{damaged_store()}) == State::kRepairing);
}

TEST_CASE("lifecycle: what follows when a member closes") {
  struct Row {
    const char* rule;
    const char* cluster_state;
    Event result;
    State next;
  };
  const Row rows[] = {
      {"a deletion may still be under way", "auto", event::FilesLost{kCorrupt, true}, State::kSettling},
      {"a lone member must not found an empty cluster", "auto", event::FilesLost{kCorrupt, false}, State::kHalted},
      {"an operator's removal is final", "auto", event::Removed{false}, State::kStopped},
      {"a member that was forced out joins again", "auto", event::Removed{true}, State::kWaiting},
      {"but only with auto", "existing", event::Removed{true}, State::kStopped},
      {"a stop", "auto", event::Stopped(), State::kStopped},
  };
  for (const Row& row : rows) {
    CAPTURE(row.rule);
    StateMachine machine = serving(config_with(row.cluster_state));
    CHECK(after(machine, row.result) == row.next);
  }
}

}  // namespace
}  // namespace lifecycle
