// Which rows a damaged store has lost, by the index of its keys, which lies beside it (member/maintenance/index_files.h): a
// block of a table that cannot be read costs the keys that were in it, and not all that might have been.
#pragma once

#include <optional>
#include <string>

#include "datadir/salvage.h"
#include "io/disk.h"

namespace backup {

// For Salvage::survey(). nullopt: there is no index, or it is damaged.
std::optional<datadir::Salvage::KnownRows> find_lost_rows(const storage::SalvageEngine& remains, io::Disk& disk,
                                                          const std::string& member_dir);

}  // namespace backup
