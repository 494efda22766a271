// The one way in which a closed member gets another store: at a takeover, in a repair, and after an operator's reset. Blocking.
//
// Invariant: the old store is untouched until the next one is durable, and is then renamed, never deleted.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "base/status.h"
#include "cluster/config.h"
#include "io/disk.h"
#include "storage/engine.h"

namespace datadir {

// Builds the next store from a bbolt database, and returns the number of rows. `complete`, which may be null, changes it last.
// Leaves nothing behind if it fails.
base::Result<uint64_t> import_next_store(const cluster::Config& config, io::Disk& disk, const std::string& database,
                                         const std::function<base::Status(storage::Engine&)>& complete = nullptr);

// It decides the name of the old store, and with that how long it is kept (repair/old_data.h).
enum class OldStore { kDamaged, kDisplaced, kPurged };
enum class NewStore { kImported, kNone };

// Returns where the old store is now; empty if there was none.
base::Result<std::string> replace_store(const cluster::Config& config, io::Disk& disk, OldStore old, NewStore next);

}  // namespace datadir
