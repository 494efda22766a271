// Brings what was salvaged of a damaged member (datadir/salvage.h) forward by its Raft log: the entries that the store had not
// taken over when the member ended, or that went with the end of its own log. They are applied as a member does; what changes
// stays in memory. Where something is lost, and the log still has its first entry, all is made again from it. Blocking.
#pragma once

#include <string>

#include "datadir/salvage.h"
#include "io/disk.h"

namespace backup {

// After Salvage::survey(). `scratch`: a folder that is made; it may be removed once the result is saved. Empty: nothing is
// applied. Which entries are left out, and why, is told to `salvage`: those behind a damaged one, and those that depend on what
// is lost. An entry that no member could apply ends the process, and is named.
void apply_log(datadir::Salvage& salvage, io::Disk& disk, const std::string& wal_dir, const std::string& scratch);

}  // namespace backup
