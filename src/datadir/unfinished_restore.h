// Where a restore builds its files, and the errors of a start that finds them. Blocking.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "cluster/config.h"
#include "io/disk.h"

namespace datadir {

inline constexpr std::string_view kUnfinishedSuffix = ".restoring";  // of directories under construction
// A directory with the name of the last possible segment. Both implementations then find a log, and cannot open it.
inline constexpr std::string_view kLogBarrierName = "ffffffffffffffff-ffffffffffffffff.wal";

// A target that exists may be a mount point, so its contents are built inside it.
std::string unfinished_path(const std::string& target, bool target_exists);
std::string whole_path(const std::string& path);
// The path of `wal_dir` relative to the member directory, usually "wal". Empty if it is elsewhere.
std::string place_in_member(const std::string& data_dir, const std::string& wal_dir);
// The directories that may hold the log of a restore into an empty directory, while its other files are already in place.
std::vector<std::string> unfinished_log_places(const std::string& data_dir, const std::string& wal_dir);

// For a directory without a member: an error if a restore has begun to build one, because the operator wants no empty cluster.
base::Status refuse_unfinished_restore(const cluster::Config& config, io::Disk& disk);
// For a member without a log: an error if a restore into an empty directory has ended before the log was in place.
base::Status refuse_half_placed_restore(const cluster::Config& config, io::Disk& disk);

}  // namespace datadir
