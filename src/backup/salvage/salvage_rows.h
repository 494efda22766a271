// Identifies the lost rows of a damaged store with the saved key index (member/maintenance/index_files.h). An unreadable table
// block then costs only the keys that it held, not all keys that it might have held.
#pragma once

#include <optional>
#include <string>

#include "io/disk.h"
#include "offline/salvage.h"

namespace backup {

// For Salvage::survey(). nullopt: there is no index, or it is damaged.
std::optional<offline::Salvage::KnownRows> find_lost_rows(const storage::SalvageEngine& remains, io::Disk& disk,
                                                          const std::string& member_dir);

}  // namespace backup
