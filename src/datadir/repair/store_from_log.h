// Rebuilds damaged parts of the store from the member's own log, while the rest of the store stays in place. Blocking.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/ids.h"
#include "cluster/config.h"
#include "datadir/repair/log_replay.h"
#include "io/disk.h"
#include "storage/leveldb/leveldb_engine.h"

namespace datadir {

// Reads every row with its value.
base::Status check_all_rows(const storage::Engine& store);

// Writes damaged long values again, for which a put in the log or a row of member/snap/db has the same key, size and checksum.
// Looks at the rows from `first_row` on, for about `bytes_max` of values. Returns the source for a RepairRecord, or null if it
// has written none. In a running member, from the thread that writes.
const char* rewrite_values(storage::LevelDbEngine& store, io::Disk& disk, const cluster::Config& config,
                           std::string_view first_row, uint64_t bytes_max);

struct RepairedStore {
  base::Index applied;                  // its last entry
  std::optional<OlderEntries> missing;  // what it still needs to reach the log's newest snapshot
};

// For a closed member. Rewrites values, and takes back the store's recent writes from the first damaged one on, so that they
// are applied again. Changes nothing unless the result is sound and the log continues it. kFailedPrecondition: no such damage
// was found. REQUIRES: the survey has found the log sound, because what is taken back may be the only sign that it is short.
base::Result<RepairedStore> repair_store_in_place(const cluster::Config& config, io::Disk& disk);

}  // namespace datadir
