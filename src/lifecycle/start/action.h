// What plan.h can ask for. life.h carries it out.
#pragma once

#include <optional>
#include <string>
#include <variant>

#include "base/clock.h"
#include "datadir/repair/past_repairs.h"
#include "lifecycle/start/outcome.h"
#include "recovery/decision.h"
#include "recovery/store_repair.h"

namespace lifecycle {
namespace action {

// --- the directory ---
struct FinishSwap {};  // of an interrupted restore, or undo it
struct Upgrade {};
struct SetStoreAside {
  bool has_log = false;  // from which the member then rebuilds its data; otherwise it begins as a new one
};

// --- the other members, with --initial-cluster-state auto ---
// Asks them once more. Before that it carries out `decision`, which founds, joins, waits and so on. Done: there is a log to
// run on.
struct Consult {
  std::optional<recovery::Decision> decision;  // nullopt: there are no answers to this survey yet
};
struct StartOver {};  // the cluster was forced or restored without this member

// --- repairs ---
struct RecordDivergence {
  std::string cause;
};
struct WaitForReads {  // that give I/O errors
  base::Duration pause;
  base::Duration survey_took;  // A read that fails may take long.
};
struct RestartLog {};  // from the store
// One try with each peer, and then with the member's own log if the plan allows it.
struct ReplaceStore {
  recovery::RepairPlan plan;
  size_t number = 0;        // of this try, from 0 in each repair
  base::Duration pause{0};  // before it
};
struct GiveUpRepair {};  // for now: the fault may have passed

// --- the member ---
// Founds, joins, takes over or restarts, as the surveyed files say, and serves until the member closes.
struct Run {
  datadir::FailedRepairs failed_repairs;  // which delay its next closing for a repair
};
// Waits until the deletion of its files has ended. Done: only the store is gone.
struct AwaitDeletion {
  std::string loss;
};
// Refuses clients until data is back in place.
struct Halt {
  std::string loss;
};
struct Refuse {
  Failure failure;
};
struct Stop {};

}  // namespace action

using Action =
    std::variant<action::FinishSwap, action::Upgrade, action::SetStoreAside, action::Consult, action::StartOver,
                 action::RecordDivergence, action::WaitForReads, action::RestartLog, action::ReplaceStore, action::GiveUpRepair,
                 action::Run, action::AwaitDeletion, action::Halt, action::Refuse, action::Stop>;

}  // namespace lifecycle
