// Finds the store that a start would use, without changing the directory: ours (member/store), the database of a Go etcd
// (member/snap/db), or, if there are both, the first of these that applies:
// 1. the database, if it is a snapshot file: only an operator puts one there
// 2. the one that is readable and fits the log: the other is left over from a run after which an earlier copy was put back
// 3. the database, if it came from outside since the last start: Go etcd would continue it with the log
// 4. the one that has applied more entries, or else the store
// Beside a store, the member's own copy of it does not count (member_database.h).
#pragma once

#include <memory>
#include <string>

#include "cluster/config.h"
#include "datadir/locked_file.h"
#include "datadir/store_head.h"
#include "io/disk.h"
#include "storage/wal/wal.h"

namespace datadir {

struct FoundStore {
  enum class Kind { kNone, kOurs, kDatabase };
  Kind kind = Kind::kNone;
  std::string path;
  StoreHead head;
  // Held during the import, so that Go etcd waits. Null unless kDatabase.
  std::unique_ptr<io::File> database_lock;
  bool displaces_store = false;  // kDatabase: member/store may hold data that the database lacks
};

// `wait` is called while another process has the store open. Errors as for open_locked(); kDataLoss: corrupt;
// kFailedPrecondition: a snapshot file that the log cannot continue.
base::Result<FoundStore> find_store(io::Disk& disk, const cluster::Config& config, const WaitForLock& wait);

// For tools, by rules 2 to 4. Without a log, or if `wal_dir` is empty, a database that is behind the store is not used.
// True: use member/store. False: use member/snap/db, which may not exist. Errors as above.
base::Result<bool> is_leveldb_store_newer(io::Disk& disk, const std::string& member_dir, const std::string& wal_dir,
                                          const WaitForLock& wait);

// Whether member/snap/db has all that member/store has. False if either cannot be read. Does not wait for a running member.
bool is_database_current(io::Disk& disk, const std::string& member_dir);

// Checks that the log, read from `snapshot` on, belongs to the store. Changes neither. With `force_new_cluster`, a log that
// ends too early is reported with etcd's text. kDataLoss: they do not match.
base::Status check_log_of_store(io::Disk& disk, const cluster::Config& config, const FoundStore& store,
                                const storage::WalSnapshot& snapshot, const storage::WalContents& log);

}  // namespace datadir
