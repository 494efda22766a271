// Takes back the recent writes of a store that does not open, from the first damaged one on, so that the log is applied again
// from there. It is the only way to the data if the same bytes are damaged in member/snap/db, and no peer is sound. Blocking.
#pragma once

#include <optional>

#include "base/ids.h"
#include "cluster/config.h"
#include "datadir/repair/log_replay.h"
#include "io/disk.h"

namespace datadir {

struct EarlierStore {
  base::Index applied;                  // its last entry
  std::optional<OlderEntries> missing;  // what it still needs to reach the log's newest snapshot
};

// For a closed member. Changes nothing unless the result opens and the log continues it. kFailedPrecondition: no recent write
// is damaged or missing. REQUIRES: the survey has found the log sound, because what is taken back may be the only sign that it
// is short.
base::Result<EarlierStore> take_back_recent_writes(const cluster::Config& config, io::Disk& disk);

}  // namespace datadir
