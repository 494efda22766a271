// What this process has tried since it began, and what came of it: the only memory that plan.h has. Pure.
#pragma once

#include <optional>
#include <variant>

#include "base/clock.h"
#include "base/status.h"
#include "cluster/config.h"
#include "datadir/survey.h"
#include "lifecycle/start/action.h"
#include "lifecycle/start/outcome.h"

namespace lifecycle {

// A repair gives up after this time, and the store is opened again.
inline constexpr base::Duration kRepairPatience = std::chrono::seconds(5);

struct Attempts {
  // The next action depends only on a new survey.
  struct Surveying {};
  // A try to replace the store has failed, and the last survey still holds.
  struct Repairing {
    recovery::RepairSource source;  // of that try
    event::StoreNotReplaced last;
    size_t peer_tries = 0;
    base::Duration spent{0};    // on those, with their pauses
    bool needs_leader = false;  // a peer runs but gives no snapshot, so a Go leader must send one
    base::Status local_fault;   // the last one of its tries
  };
  // The member has closed for a reason that needs an action before the start begins again. Damaged: it has diverged.
  using Closed = std::variant<event::Damaged, event::FilesLost, event::Removed>;
  using State = std::variant<Surveying, event::Answered, Repairing, Closed>;

  // What is forgotten whenever the start begins again, so that the member passes the same checks as a new process.
  struct Start {
    bool is_admitted = false;  // Consult is done
    base::Status store_error;  // what opening or running has met; only that reads enough of a store to find all damage
    std::optional<event::Damaged> damage;  // if running has
    base::Status log_repair_error;
  };

  // Until a survey has neither a read error nor a damaged log, or the member has been open.
  struct ReadErrors {
    base::Duration lasted{0};
    bool were_met_by_opening = false;
  };

  explicit Attempts(const cluster::Config& config) : forces_new_cluster(config.force_new_cluster) {}

  // REQUIRES: `outcome` is neither Stopped nor a Failure.
  void record(const Action& action, const Event& outcome);
  bool needs_survey() const { return std::holds_alternative<Surveying>(state); }
  datadir::SurveyOptions survey_options() const;
  void record_survey(const datadir::Survey& survey);

  State state;
  Start start;
  ReadErrors read_errors;
  bool forces_new_cluster;  // the flag holds until the member has been opened once

  // --- since the last repair of the store ---
  int stops_by_damage = 0;
  bool has_used_own_files = false;  // for that repair; ends when the member has served again, and closes in good order
  datadir::FailedRepairs failed_repairs;
};

}  // namespace lifecycle
