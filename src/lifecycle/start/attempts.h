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
  // The tries of the repair that is under way.
  struct Tries {
    size_t count = 0;
    base::Duration spent{0};                      // with their pauses
    std::optional<event::StoreNotReplaced> last;  // nullopt: there was none
    bool needs_leader = false;                    // a peer runs but gives no snapshot, so a Go leader must send one
  };

  // What is forgotten whenever the start begins again, so that the member passes the same checks as a new process.
  struct Start {
    bool is_admitted = false;      // Consult is done
    base::Status store_error;      // what opening or running has met; only that reads enough of a store to find all damage
    bool can_serve = false;        // despite that error
    bool may_have_passed = false;  // it has stopped the member for the first time since the last repair
    base::Status log_repair_error;
    Tries tries;
  };

  explicit Attempts(const cluster::Config& config) : forces_new_cluster(config.force_new_cluster) {}

  // REQUIRES: `outcome` is neither Stopped nor a Failure.
  void record(const Action& action, const Event& outcome);
  // Whether plan() needs a new survey. Otherwise the last one still holds, or the directory must be left alone.
  bool needs_survey() const { return !closed && !answers && start.tries.count == 0; }
  datadir::SurveyOptions survey_options() const;
  void record_survey(const datadir::Survey& survey);

  Start start;
  bool forces_new_cluster;  // the flag holds until the member has been opened once
  // Why the member has closed, if that needs an action before the start begins again.
  std::optional<std::variant<event::Damaged, event::FilesLost, event::Removed>> closed;
  std::optional<event::Answered> answers;  // of the last action
  base::Duration waited_for_reads{0};      // since the last survey without a read error, or since the member was open
  bool was_stopped_by_damage = false;      // since the last repair of the store

  // --- since the member was last open ---
  int repairs_given_up = 0;
  bool has_replaced_store = false;

  datadir::FailedRepairs failed_repairs;
};

}  // namespace lifecycle
