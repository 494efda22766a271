// Finds the data that a start would use, without changing the directory: our store (member/store), or the database of a Go etcd
// (member/snap/db). Every start and every tool comes here. If there are both, this gathers the facts, and proof/store_choice.h
// chooses.
#pragma once

#include <memory>
#include <optional>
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
  // Of the database during its import, so that Go etcd waits. Of the store until it is opened, so that no tool gets in between.
  std::unique_ptr<io::File> lock;
  bool is_store_damaged = false;  // kDatabase: member/store has files, but cannot be opened
  bool is_snapshot_file = false;  // kDatabase: it ends with a digest
  bool is_sealed = false;         // kDatabase: this program has written it, and Go etcd has not continued it

  // Go etcd may have written the end of the log, so the checks of a takeover apply.
  bool follows_go() const { return kind == Kind::kDatabase; }
  // Go etcd shortens the last file of its log when it repairs a torn record.
  bool may_have_short_log() const { return follows_go() && !is_sealed; }
};

// What member/snap/db means for a repair of the store.
enum class DatabaseRole {
  kNone,
  kExport,  // Go etcd has not run here since this program has
  // Go etcd has applied entries that the store lacks, and its database cannot be used. Our replay of them need not give Go's
  // results, so only a peer can tell what was served.
  kLostResults,
};

// What find_store() has learned on its way, also if it has failed.
struct StoreSearch {
  DatabaseRole database = DatabaseRole::kNone;
  std::optional<storage::Wal::Read> log;  // nullopt: it was not needed, or cannot be read
};

// `wait` is called while another process has the store open. Errors as for open_locked(); kDataLoss: corrupt;
// kFailedPrecondition: the choice is in doubt, or a file that it needs cannot be read. If the log is missing or damaged, the
// candidate with the higher index is chosen.
// The result need not fit the log: see check_log_of_store(). On an io::OverlayDisk it needs no write access, and takes no lock
// but a shared one of the database.
base::Result<FoundStore> find_store(io::Disk& disk, const cluster::Config& config, const WaitForLock& wait,
                                    StoreSearch* search = nullptr);

// For tools, which know only the directories of a member. `wal_dir`: empty for member/wal.
cluster::Config config_of_directory(const std::string& data_dir, const std::string& wal_dir);

// Checks that the log, read from `snapshot` on, belongs to the store. Changes neither. With `force_new_cluster`, a log that
// ends too early is reported with etcd's text. kDataLoss: they do not match.
base::Status check_log_of_store(io::Disk& disk, const cluster::Config& config, const FoundStore& store,
                                const storage::WalSnapshot& snapshot, const storage::WalContents& log);

}  // namespace datadir
