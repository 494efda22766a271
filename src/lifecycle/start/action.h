// What plan.h can ask for. life.h carries it out.
#pragma once

#include <optional>
#include <string>
#include <variant>

#include "base/clock.h"
#include "datadir/data_dir.h"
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
  bool draws_cluster_id = false;               // for a restored log, before any other member hears of it
};
struct StartOver {};  // the cluster was forced or restored without this member

// --- repairs ---
struct RecordDivergence {
  std::string cause;
};
struct WaitForReads {  // that give I/O errors
  base::Status error;
  base::Duration pause;
  base::Duration survey_took;  // A read that fails may take long.
};
struct RestartLog {};  // from the store
// One try with the source that the plan names.
struct ReplaceStore {
  recovery::RepairPlan plan;
  size_t number = 0;        // of earlier tries with that source in this repair
  base::Duration pause{0};  // before it
};
struct GiveUpRepair {};  // for now: the fault may have passed

// --- the member ---
// Each of these five opens the member, and serves until it closes. Go etcd creates its database before the first entry, so even
// a first start may have one to import.
struct Found {
  bool imports_database = false;
};
struct Join {
  bool imports_database = false;
};
struct Restart {};
struct TakeOver {};  // imports member/snap/db, and restarts on that
struct ForceNewCluster {
  bool imports_database = false;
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
  bool lacks_source = false;  // for a repair of the store
};
struct Stop {};

}  // namespace action

using Action = std::variant<action::FinishSwap, action::Upgrade, action::SetStoreAside, action::Consult, action::StartOver,
                            action::RecordDivergence, action::WaitForReads, action::RestartLog, action::ReplaceStore,
                            action::GiveUpRepair, action::Found, action::Join, action::Restart, action::TakeOver,
                            action::ForceNewCluster, action::AwaitDeletion, action::Halt, action::Refuse, action::Stop>;

// nullopt: the action does not open the member.
inline std::optional<datadir::Opening> opening_of(const Action& action) {
  using enum datadir::Opening::Kind;
  if (const auto* const found = std::get_if<action::Found>(&action)) return {{kFound, found->imports_database}};
  if (const auto* const join = std::get_if<action::Join>(&action)) return {{kJoin, join->imports_database}};
  if (const auto* const force = std::get_if<action::ForceNewCluster>(&action)) return {{kForce, force->imports_database}};
  if (std::holds_alternative<action::Restart>(action)) return {{kRestart, false}};
  if (std::holds_alternative<action::TakeOver>(action)) return {{kRestart, true}};
  return std::nullopt;
}

}  // namespace lifecycle
