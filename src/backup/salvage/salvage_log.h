// Rolls the salvaged store of a damaged member (offline/salvage.h) forward with its Raft log: it applies the entries that the
// store had not committed when the member stopped, or that were lost with the end of the engine's log. Changes stay in memory.
// If rows are lost and the Raft log still has its first entry, the whole store is rebuilt from the log. Blocking.
#pragma once

#include <string>

#include "io/disk.h"
#include "offline/salvage.h"

namespace backup {

// Call after Salvage::survey(). `scratch` is a folder to create, which may be removed once the result is saved; if it is empty,
// nothing is applied. Skipped entries are reported to `salvage` with the reason: those after a damaged entry, and those that
// depend on lost data. An entry that no member could apply ends the process with a message that names it.
void apply_log(offline::Salvage& salvage, io::Disk& disk, const std::string& wal_dir, const std::string& scratch);

}  // namespace backup
