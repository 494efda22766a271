// Describes a volume for the decision, sets old data aside and creates the log of a new member. Blocking. Every step may be
// interrupted by a power failure and repeated.
//
//   <data-dir>/member.set-aside-N        an earlier member directory; files in a separate --wal-dir get the same suffix
#pragma once

#include <string>
#include <string_view>

#include "datadir/survey.h"
#include "io/disk.h"
#include "recovery/decision.h"

namespace recovery {

// Fills in the volume's part of `local`. A damaged store with a sound log is kLog. REQUIRES: the log's state is known.
void describe_volume(const cluster::Config& config, const datadir::Survey& found, LocalState* local);

// Renames the member directory and the files of a separate --wal-dir, if there are any.
base::Status set_member_aside(const cluster::Config& config, io::Disk& disk);
// Gives the segments in `wal_dir` the suffix of `member_copy`, a member directory that was set aside.
base::Status set_log_aside(io::Disk& disk, const std::string& wal_dir, const std::string& member_copy);
// Renames what is left of an earlier member, and creates an empty log for `bootstrap`.
// REQUIRES: the volume is empty, or a cluster has admitted this member.
base::Status prepare_first_start(const cluster::Config& config, io::Disk& disk, const discovery::Bootstrap& bootstrap);

}  // namespace recovery
