// The files of database snapshots received from other members, until they are installed.
#pragma once

#include <functional>
#include <string>
#include <string_view>

#include "base/ids.h"
#include "io/disk.h"
#include "raft/types.h"

namespace datadir {

// The name prefix of files that are still being received.
inline constexpr std::string_view kUnfinishedDatabase = "db.tmp";

// A row of the `meta` bucket that exists during an installation. It holds the snapshot's index.
inline constexpr std::string_view kInstallingRow = "installingSnapshot";
// Another such row: the store's key up to which a consumed database is installed.
inline constexpr std::string_view kInstalledUpToRow = "installingSnapshotFrom";
// Appended to the name of a database whose installed parts are released. It is then of use only to that store.
inline constexpr std::string_view kConsumedSuffix = ".installing";

// "<dir>/00000000000004d2.snap.db": the name etcd gives the database of an index.
std::string received_database_path(const std::string& snap_dir, base::Index index);
// kResourceExhausted if the disk of `dir` cannot take the database that begins with `head`, and what its installation needs
// beside it. If `file`, which is still empty, cannot have holes, that is a second copy, less the `store_bytes` that are
// installed already. Ok if either size is unknown. `make_room`, which may be null, returns whether it has freed any.
base::Status check_room_for_database(io::Disk& disk, const std::string& dir, io::File& file, std::string_view head,
                                     uint64_t store_bytes, const std::function<bool()>& make_room = nullptr);
// Checks that this version can use the database. kFailedPrecondition says why not; other errors come from reading it.
base::Status check_received_database(io::Disk& disk, const std::string& path);
// Makes the snapshot in `message` describe the database that came with it. A Go leader that has just restarted may name an
// earlier entry than its database holds (wire-and-disk 11.1). kDataLoss: the database contradicts the message.
base::Status describe_received_database(io::Disk& disk, const std::string& path, raft::Message& message);
// The database's members as v2 store JSON. Versions up to 3.6 fail on a .snap file without it, and senders from 3.8 on omit it.
base::Result<std::string> v2_store_json_of(io::Disk& disk, const std::string& path);
// Removes complete and partial received databases. Called at startup, after any installation has finished.
void remove_received_databases(io::Disk& disk, const std::string& snap_dir);

}  // namespace datadir
