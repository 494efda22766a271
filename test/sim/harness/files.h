// Finds and damages the files of a member that is down.
#pragma once

#include <string>
#include <vector>

#include "base/rng.h"
#include "io/mem_disk.h"

namespace sim {

// The paths of all files below `dir`.
std::vector<std::string> list_files(io::Disk& disk, const std::string& dir);
// The paths of the index files, oldest first.
std::vector<std::string> list_index_files(io::Disk& disk, const std::string& member_dir);

// Deletes or truncates one index file, usually the newest, or flips a bit in it. Index files are derived from the rows, so this
// may slow down the next start and must have no other effect. Returns what was done; empty if there is no index file.
std::string damage_index_file(io::MemDisk& disk, const std::string& member_dir, base::Rng& rng);

}  // namespace sim
