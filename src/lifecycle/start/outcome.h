// How an action of plan.h has ended. A running member reports why it has closed in the same way, and decides nothing.
#pragma once

#include <variant>
#include <vector>

#include "base/clock.h"
#include "base/status.h"
#include "datadir/repair/store_finding.h"
#include "recovery/starter.h"
#include "recovery/store_repair.h"

namespace lifecycle {

// Why a member has ended without being asked to. `message` is that of the log line.
struct Failure {
  base::Status error;
  const char* message = "failed to start etcd";
};

inline constexpr const char* kDirectoryGone = "the data directory is gone";
inline constexpr const char* kRepairFailed = "cannot repair the store";

namespace event {

struct Done {};
struct Stopped {};

// --- of a member that waits for the others ---
struct Answered {  // one round of questions has ended
  recovery::LocalState local;
  std::vector<recovery::Contact> contacts;
};
struct DirectoryChanged {};

// --- of repairs ---
struct LogNotRepaired {
  base::Status error;
  base::Duration took{0};
};
struct StoreNotReplaced {
  recovery::RepairResult result;
  base::Duration took{0};
  bool is_snapshot_on_its_way = false;  // from a Go leader
};

// --- of a run ---
struct OpenFailed {  // the files may be at fault
  base::Status error;
};
struct Damaged {  // or diverged
  datadir::StoreFinding found;
  bool can_serve = false;  // the member was closed for the repair, and not because it could not go on
  bool was_open = true;    // false: its initial corruption check has found this
};
struct FilesLost {
  base::Status error;
  bool has_peers = false;
};
struct Removed {
  bool is_forced_out = false;  // by a forced start or a restore of another member, not by an operator's request
};

}  // namespace event

using Event =
    std::variant<event::Done, event::Stopped, Failure, event::Answered, event::DirectoryChanged, event::LogNotRepaired,
                 event::StoreNotReplaced, event::OpenFailed, event::Damaged, event::FilesLost, event::Removed>;

inline Event done_or_failed(const base::Status& status) { return status.ok() ? Event(event::Done()) : Failure{status}; }

inline Event event_of(const recovery::Starter& starter, const base::Result<recovery::Starter::Progress>& progress) {
  using Progress = recovery::Starter::Progress;
  if (!progress.ok() || *progress == Progress::kHasLog) return done_or_failed(progress.status());
  if (*progress == Progress::kDirectoryChanged) return event::DirectoryChanged();
  return event::Answered{starter.local(), starter.contacts()};
}

}  // namespace lifecycle
