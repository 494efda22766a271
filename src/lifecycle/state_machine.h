// The life of a member, as a pure state machine. Each state is a step that a shell carries out, and the step's result is the
// event that selects the next state. The shell is runner.cc, or test/sim/harness/repair.cc in the simulator.
//
//        +-> waiting --> inspecting <--> opening --> serving --> stopped
//        |  (only auto)    |  ^  ^                    | | | |
//        +-- repairing <---+  |  +------- damage -----+ | | +--> halted (the only member has lost its files)
//        |                    +--- settling <-----------+ |      a member with peers has lost files
//        +-- recording <--------- divergence -------------+
//
// Any step may also end in `stopped` or `failed`.
//
// Invariants:
// - Divergence is durable before anything acts on it: `recording` ends only when the mark is written.
// - Damage is not stored, and counts for one repair. If that finds no snapshot, the store is opened again.
// - Every way back leads to the first state, so a member that is opened again passes the same checks as a new process.
// - A damaged log is repaired by `inspecting` itself, and only from a sound store.
// - A store is repaired only if its log is sound, so the member has forgotten nothing that it acknowledged.
// - A member whose files were deleted or replaced while it ran writes nothing more, because they are the operator's. The
//   exception is a store that was deleted alone: it is repaired once the deletion has ended.
// - --force-new-cluster holds until the member has been opened once.
#pragma once

#include <optional>
#include <string>
#include <variant>

#include "base/status.h"
#include "cluster/config.h"
#include "datadir/directory_state.h"
#include "recovery/store_repair.h"

namespace lifecycle {

enum class State {
  kWaiting,     // --initial-cluster-state auto: founds or joins a cluster, until there is a log to start on
  kInspecting,  // looks for a store that needs a repair
  kOpening,     // opens the data directory and reads it into memory
  kServing,     // runs the member, and closes it
  kRecording,   // makes verdict(), a divergence, durable
  kSettling,    // waits for the end of the deletion that verdict() names
  kRepairing,   // carries out plan()
  kHalted,      // refuses clients until data is back in place, because of verdict()
  kStopped,
  kFailed,
};

// Why a member has ended without being asked to. `message` is that of the log line.
struct Failure {
  base::Status error;
  const char* message = "failed to start etcd";
};

inline constexpr const char* kDirectoryGone = "the data directory is gone";

namespace event {

struct Done {};        // the step has succeeded
struct NoSnapshot {};  // repairing has given up for now
struct Inspected {
  std::optional<datadir::DirectoryState> directory;  // nullopt: nothing suggests damage, or it cannot be examined
};
struct OpenFailed {  // the files may be at fault
  base::Status error;
};
struct Damaged {  // or diverged
  datadir::StoreFinding found;
  bool can_serve = false;  // the member was closed for the repair, and not because it could not go on
};
struct FilesLost {
  base::Status error;
  bool has_peers = false;
};
struct Removed {
  bool is_forced_out = false;  // by a forced start or a restore of another member, not by an operator's request
};
struct Stopped {};

}  // namespace event

using Event = std::variant<event::Done, event::NoSnapshot, event::Inspected, event::OpenFailed, event::Damaged,
                           event::FilesLost, event::Removed, event::Stopped, Failure>;

class StateMachine {
 public:
  explicit StateMachine(const cluster::Config& config);

  // REQUIRES: !has_ended(), and the current step can have this result.
  void step(const Event& result);
  State state() const { return state_; }
  bool has_ended() const { return state_ == State::kStopped || state_ == State::kFailed; }

  // --- what the steps need ---
  bool forces_new_cluster() const { return forces_new_cluster_; }
  const base::Status& open_error() const { return open_error_; }  // kInspecting; ok: no damage was met yet
  const std::string& verdict() const { return verdict_; }         // kRecording, kSettling, kHalted
  const recovery::RepairPlan& plan() const { return plan_; }      // kRepairing
  bool can_serve() const { return can_serve_; }                   // kRepairing: on the damaged store
  const Failure& failure() const { return failure_; }             // kFailed
  // kOpening: how long the member serves before it closes for another repair. It grows with each that was in vain.
  base::Duration repair_pause() const { return repair_pause_; }

 private:
  void begin();
  void suspect_store(const std::string& cause);
  void on(const event::Done& done);
  void on(const event::NoSnapshot& none);
  void on(const event::Inspected& inspected);
  void on(const event::OpenFailed& failed);
  void on(const event::Damaged& damaged);
  void on(const event::FilesLost& lost);
  void on(const event::Removed& removed);
  void on(const event::Stopped& stopped);
  void on(const Failure& failure);

  const bool is_auto_, may_repair_;
  bool forces_new_cluster_;
  State state_ = State::kInspecting;
  base::Status open_error_;
  bool can_serve_ = false;
  int failed_repairs_ = 0;     // since it was last open
  bool has_repaired_ = false;  // since then
  base::Duration repair_pause_{0};
  std::string verdict_;
  recovery::RepairPlan plan_;
  Failure failure_;
};

}  // namespace lifecycle
