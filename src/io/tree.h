// Folders with all that is in them.
#pragma once

#include <string>

#include "io/disk.h"

namespace io {

inline constexpr size_t kTreeDepthMax = 16;

// Removes a file, a link, or a folder and all below it; fine when there is none. kInvalidArgument: folders nested too deeply.
base::Status remove_tree(Disk& disk, const std::string& path);

// The sizes of a file, or of all files below a folder. What cannot be read counts as nothing.
uint64_t tree_bytes(Disk& disk, const std::string& path);

// Makes all that is in a folder durable, and the names there.
base::Status sync_tree(Disk& disk, const std::string& dir);

}  // namespace io
