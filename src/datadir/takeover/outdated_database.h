// Keeps member/snap/db either current or absent. Backup scripts and recovery procedures copy that file, and nothing in a copy
// shows that the member has moved on since. So a member renames the file to db.outdated before it serves, unless
// --db-file-interval asks for it.
//
// Go etcd could have resumed from the file until the log's next snapshot. To keep that quick way back, a member that stops
// cleanly before that snapshot writes a current database. Blocking.
#pragma once

#include <string>
#include <string_view>

#include "cluster/config.h"
#include "io/disk.h"

namespace datadir {

inline constexpr std::string_view kOutdatedDatabaseName = "db.outdated";

// Renames the database, replacing an earlier one, and returns whether there was one. An empty database, which a failed start of
// Go etcd leaves, is removed instead. Failures are logged.
bool set_database_aside(io::Disk& disk, const std::string& snap_dir);

// Whether the log still reaches back to the database that was set aside.
bool log_reaches_outdated_database(io::Disk& disk, const cluster::Config& config);

}  // namespace datadir
