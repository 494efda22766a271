// The store of a member that does not run, for tools: ours (member/store), or the database of an etcd written in Go
// (member/snap/db), which is rewritten to a file of its own that then takes its name. While it is open no server can open it.
// Blocking; flat memory.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "datadir/database_file.h"
#include "datadir/progress.h"
#include "io/disk.h"
#include "mvcc/hash_cache.h"
#include "storage/bolt/reader.h"
#include "storage/leveldb/leveldb_engine.h"

namespace datadir {

class StoppedMember {
 public:
  // `wait`: called between two tries while another process has the store open; false: give up. `disk` outlives this.
  // Errors: `stat D/member/snap/db: no such file or directory` when D holds no store of either kind; `timeout`; kDataLoss.
  static base::Result<std::unique_ptr<StoppedMember>> open(io::Disk& disk, const std::string& data_dir,
                                                           const std::function<bool()>& wait);

  // Whether it is the database of an etcd written in Go.
  bool is_database() const { return engine_ == nullptr; }
  // Our store. REQUIRES: not is_database().
  storage::Engine& engine() { return *engine_; }
  // A row of bucket `meta`.
  base::Result<std::optional<std::string>> meta(std::string_view key) const;
  // Empty: removes the row.
  base::Status set_storage_version(const std::string& version, const Progress& progress = nullptr);
  // Rewrites everything, so that what was erased takes no space.
  base::Status defragment(const Progress& progress = nullptr);
  // A snapshot file, as a running member gives it: all rows as a database, with a digest behind. `path` has its new content or
  // the old one. Of the log only what the store has applied is in it. kFailedPrecondition: the store is not of one moment.
  base::Status save_snapshot(const std::string& path, const Progress& progress = nullptr);
  // The way back: an etcd written in Go finds our store as its database (member/snap/db) and goes on from there, in the same
  // directory, and we after it (found_store.h). Nothing to do where the store is such a database. Errors as above.
  base::Status leave_database(const Progress& progress = nullptr, const std::string& wal_dir = "");
  // How many entries the log (member/wal) has behind those: none after a member was stopped in order.
  base::Result<uint64_t> entries_not_applied();

 private:
  StoppedMember(io::Disk& disk, std::string data_dir) : disk_(disk), data_dir_(std::move(data_dir)) {}
  base::Status try_open();
  uint64_t store_bytes() const;
  std::string database_path() const { return data_dir_ + "/member/snap/db"; }
  std::string unfinished_database() const { return database_path() + ".tmp.rewrite"; }  // a name that servers clear away

  using Change = std::function<std::unique_ptr<storage::bolt::Rows>(std::unique_ptr<storage::bolt::Reader>)>;
  base::Status save(const DatabaseFile& file, const Progress& progress);
  base::Status rewrite_store(const Progress& progress);
  // Once: the lock stays with the file of before.
  base::Status rewrite_database(const Change& change, const Progress& progress);
  base::Status copy_database(const Change& change, const DatabaseFile& file, const Progress& progress);

  io::Disk& disk_;
  const std::string data_dir_;
  std::unique_ptr<storage::LevelDbEngine> engine_;
  // What a server in Go locks: its database, and the newest segment of its log, unless that has a folder of its own.
  std::unique_ptr<io::File> database_lock_, log_lock_;
};

// HashKV of a file (a snapshot or a database) or of a stopped member's data directory; `revision` 0: the newest. Memory: the
// index of its keys. Errors: `stat PATH: no such file or directory`; etcd's for a future or compacted revision; kDataLoss.
base::Result<mvcc::KeyHash> hash_of_file(io::Disk& disk, const std::string& path, int64_t revision,
                                         const std::function<bool()>& wait);

}  // namespace datadir
