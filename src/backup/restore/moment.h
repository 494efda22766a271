// The state that a restore asks for, and the timeline that holds it. Blocking.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "backup/ancestry.h"
#include "backup/archive.h"
#include "base/clock.h"

namespace backup {

// The flags of the restore commands; zero and empty mean not given.
struct MomentFlags {
  int64_t revision = 0;
  uint64_t index = 0;
  std::string at, timeline;
};

// A revision or a time; with neither, the newest state.
struct Moment {
  std::optional<int64_t> revision = {};   // the first state with this revision
  std::optional<int64_t> unix_ms = {};    // the last state that certainly existed by then
  std::optional<base::Index> index = {};  // the state after this entry; leases and users change without a new revision
  std::optional<TimelineId> timeline = {};
  // With a `revision` that the cluster is known to have reached: the store also keeps its history since this earlier one.
  std::optional<int64_t> history_from = {};
  // With `unix_ms`: also the next writes whose own times are up to it, as the history of a cluster at this revision would
  // answer. 0: the revision is unknown.
  std::optional<int64_t> stamps_up_to = {};

  // Errors: kInvalidArgument, naming the flag.
  static base::Result<Moment> parse(const MomentFlags& flags, int64_t now_ms);
  bool is_newest() const { return !revision && !unix_ms && !index; }
};

// The cluster to restore from: the one with the hexadecimal `id`, if that is given. A restore may have changed the id, so
// otherwise it is the current cluster (lineage.h) or, if the moment is before its start, a predecessor. If the restore is into
// a running cluster, `running_id`, that is not the current one, only its own backup is used. Errors: those of
// Archive::cluster() and check_not_drill().
base::Result<Cluster> choose_cluster(Archive& archive, const std::string& id, const Moment& moment, uint64_t running_id = 0);

// The timeline to restore from. It may not reach the moment. kInvalidArgument, with the timelines to choose from, if two
// clusters wrote the backup at that moment, if several histories have that revision, or if the moment is after a rewind.
base::Result<const Timeline*> choose_timeline(Archive& archive, const Cluster& cluster, const Moment& moment);

// A backup that is being written covers a very recent time, or the revision of a moment with `history_from`, only with its
// next chunk or heartbeat. Waits for that, at most kAbandonedAfter, and updates `cluster`. Returns at once for any other
// moment. Errors: the store's.
base::Status await_coverage(Archive& archive, const Moment& moment, const base::Clock& clock, Cluster* cluster);

}  // namespace backup
