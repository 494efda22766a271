// How far a damaged store had got. Blocking; changes nothing.
//
// A log whose last blocks are zeroed looks like one with a torn write. Only the store shows the loss, because it never commits
// an entry before the log has it. So a write of the store is evidence even if it is damaged or follows damage, and no log that
// ends before it may be used, whatever else a repair could rebuild.
#pragma once

#include <string>

#include "base/ids.h"
#include "base/status.h"
#include "io/disk.h"

namespace datadir {

// The last entry that is legible in the store's recent writes, from their first damaged one on; 0: none. Opening the store
// drops a damaged last write without an error.
base::Index index_behind_damage(io::Disk& disk, const std::string& store_dir);

// The last entry of member/snap/db, which is never ahead of a whole store; 0: there is no export. An earlier copy of the store
// and the log may have been put back beside it, so it is evidence only if one of them shows damage.
base::Index exported_index(io::Disk& disk, const std::string& member_dir);

// The highest of these, and of all else that can be read of a store that does not open.
base::Index index_in_remains(io::Disk& disk, const std::string& member_dir);

// kDataLoss if the log, which ends at `last`, lacks the entry `reached`.
base::Status check_log_reaches(base::Index reached, base::Index last, const std::string& wal_dir);

}  // namespace datadir
