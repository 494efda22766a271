// The data that a member has set aside (set_aside.h). It still holds values that were deleted since. Blocking.
//
//   own copies        store.set-aside-N, recent.set-aside-N, store.purged, the log's damaged.set-aside-N, *.snap.broken;
//                     store.displaced.set-aside-N if the log has its last request; db.outdated if it is an earlier state
//   all other data    member.set-aside-N with the files of its --wal-dir, *.left-over-N, and any store that had diverged
//
// Invariant: only own copies are ever deleted. The rest may be of another history, and the only copy of its writes.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "cluster/config.h"
#include "datadir/store_head.h"
#include "io/disk.h"
#include "storage/engine.h"

namespace datadir {

struct OldData {
  std::string path;  // ends with a pattern if there are several files
  uint64_t bytes = 0;
};

// What the functions below need to know of the store of a running member.
StoreHead head_of_member(base::NodeId self, base::Index applied);
// Whether a database is of the same cluster as `store`, and not ahead of it.
bool is_earlier_state(const base::Result<StoreHead>& database, const StoreHead& store);
// Whether `store` has the revisions of the file `database`, except for those that it has compacted, and no others before them.
// Clusters that were founded with the same flags have the same ids, so only this tells them apart. Reads both completely.
base::Result<bool> has_earlier_rows(io::Disk& disk, const std::string& database, const storage::Engine& store);

// Both kinds. With a `store`, its earlier state in db.outdated is left out: that is normal after a takeover or a restore.
std::vector<OldData> find_old_data(const cluster::Config& config, io::Disk& disk, const StoreHead* store = nullptr);
// May read the whole log, and all `rows` of the store. A db.outdated that they contradict is set aside.
std::vector<std::string> find_own_copies(const cluster::Config& config, io::Disk& disk, const StoreHead& store,
                                         const storage::Engine& rows);
// Durably, and logs each.
base::Status remove_copies(io::Disk& disk, const std::vector<std::string>& paths);

}  // namespace datadir
