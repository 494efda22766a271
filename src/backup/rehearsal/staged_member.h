// Puts the inputs of a rehearsal together to the data directory that their member had at the later snapshot, so that the plan
// of a start can run on it. The database is a link to that snapshot. Blocking.
#pragma once

#include <string>

#include "base/status.h"
#include "datadir/store_head.h"
#include "io/disk.h"

namespace backup {

// `head` is that of `snapshot`. kNotFound: a file that a start would read was not copied; the text says which.
base::Status stage_member(io::Disk& disk, const std::string& wal_dir, const std::string& snapshot,
                          const datadir::StoreHead& head, base::NodeId self, const std::string& data_dir);

}  // namespace backup
