// Moves data that a member no longer trusts out of its way. The data is renamed, never deleted. Only of the stores that a
// repair has replaced within one history, all but the newest kSetAsideCopiesMax are removed, and the rest by a
// defragmentation (old_data.h). Blocking.
#pragma once

#include <cstddef>
#include <string>

#include "base/status.h"
#include "io/disk.h"

namespace datadir {

inline constexpr size_t kSetAsideCopiesMax = 2;
inline constexpr const char* kSetAsideInfix = ".set-aside-";

// Durably renames `path` to `path`.set-aside-N, with N above that of all earlier copies, and returns the new path. `stem`, if
// given, takes the place of `path` in the new name.
base::Result<std::string> set_aside(io::Disk& disk, const std::string& path, const std::string& stem = "");
// The path of the newest copy of `path`; empty if there is none, or the directory cannot be listed.
std::string newest_set_aside(io::Disk& disk, const std::string& path);
// Whether a store differed from another member's. It may then be of another history: release 8 replaced the store of a member
// whose peers were put back to earlier copies, and the logs cannot always be compared.
bool has_diverged(io::Disk& disk, const std::string& store_dir);
// Removes the oldest copies of `path` beyond the bound, except for the first that had diverged. Call it once `path` has been
// replaced. Failures are logged.
void prune_set_aside(io::Disk& disk, const std::string& path);

}  // namespace datadir
