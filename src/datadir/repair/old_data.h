// The data that a member has set aside (set_aside.h). It still holds values that were deleted since. Blocking.
//
//   own copies        store.set-aside-N, recent.set-aside-N, store.purged, the log's damaged.set-aside-N, *.snap.broken;
//                     store.displaced.set-aside-N if the log has its last request
//   all other data    member.set-aside-N with the files of its --wal-dir, *.left-over-N, db.set-aside-N, and any store that had
//   diverged
//
// Invariant: only own copies are ever deleted. The rest may be of another history, and the only copy of its writes.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "cluster/config.h"
#include "io/disk.h"

namespace datadir {

struct OldData {
  std::string path;  // ends with a pattern if there are several files
  uint64_t bytes = 0;
};

// Both kinds.
std::vector<OldData> find_old_data(const cluster::Config& config, io::Disk& disk);
// May read the whole log.
std::vector<std::string> find_own_copies(const cluster::Config& config, io::Disk& disk);
// Durably, and logs each.
base::Status remove_copies(io::Disk& disk, const std::vector<std::string>& paths);

}  // namespace datadir
