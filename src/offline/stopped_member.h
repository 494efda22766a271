// The store of a stopped member, for tools: ours (member/store), or the database of a Go etcd (member/snap/db), which is
// appended to, or replaced by a new file. No server can open the store meanwhile. Blocking; constant memory.
//
// After a crash the store lacks the last writes. Tools that read a member use backup/restore/read_member.h, which adds them.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "cluster/paths.h"
#include "datadir/database_file.h"
#include "datadir/found_store.h"
#include "datadir/member_database.h"
#include "datadir/progress.h"
#include "io/disk.h"
#include "mvcc/hash_cache.h"
#include "storage/leveldb/leveldb_engine.h"
#include "storage/raft_state.h"

namespace offline {

class StoppedMember {
 public:
  // `wait` is called between attempts while another process has the store open, and returns false to give up. `disk` outlives
  // this. Errors: `stat D/member/snap/db: no such file or directory` if D holds neither kind of store; `timeout`; kDataLoss.
  // `wal_dir`: empty for member/wal. The log decides if there are both kinds of store.
  static base::Result<std::unique_ptr<StoppedMember>> open(io::Disk& disk, const std::string& data_dir,
                                                           const std::function<bool()>& wait, const std::string& wal_dir = "");
  // The same with shared locks, and without changing any file. Only leave_database() and the functions that read may be called.
  static base::Result<std::unique_ptr<StoppedMember>> open_read_only(io::Disk& disk, const std::string& data_dir,
                                                                     const std::function<bool()>& wait,
                                                                     const std::string& wal_dir = "");

  // Whether it is the database of an etcd written in Go.
  bool is_database() const { return engine_ == nullptr; }
  // Our store. REQUIRES: not is_database().
  storage::Engine& engine() { return *engine_; }
  // A row of bucket `meta`.
  base::Result<std::optional<std::string>> meta(std::string_view key) const;
  // The revision of the last applied write, or that of a later compaction. Reads all keys of a database.
  base::Result<int64_t> revision() const;
  // HashKV; `revision` 0: the newest. Memory: the index of the keys. Errors: etcd's for a future or compacted revision.
  base::Result<mvcc::KeyHash> hash(int64_t revision) const;
  // Empty: removes the row.
  base::Status set_storage_version(const std::string& version);
  // Rewrites everything, so that only the log holds what was erased. Old data that may be needed (repair/old_data.h) stays, and
  // is logged.
  base::Status defragment(const datadir::Progress& progress = nullptr);
  // Atomically writes a snapshot file like that of a running member: all rows as a database, followed by a digest. It holds
  // only the applied entries. kFailedPrecondition: a snapshot installation is unfinished.
  base::Status save_snapshot(const std::string& path, const datadir::Progress& progress = nullptr);
  // Brings member/snap/db up to date with our store, so that Go etcd can start in the same directory, and we again after it
  // (found_store.h). Writes nothing if the store already is such a database. A file of another history is set aside. Errors as
  // above. `is_settled`: MemberDatabase::settle() has run on this store.
  base::Status leave_database(const datadir::Progress& progress = nullptr, bool is_settled = false);
  // The entries that the store has not applied, committed or not. kNotFound: there is no log.
  // kDataLoss: it is damaged, or does not continue the store. kFailedPrecondition: as for save_snapshot().
  base::Result<std::vector<storage::WalEntry>> entries_not_applied() const;
  // An engine over the store whose writes stay in memory. From now on the functions that read see them. It must not outlive
  // this object. REQUIRES: open_read_only(); call it once.
  base::Result<std::unique_ptr<storage::Engine>> add_overlay();

 private:
  StoppedMember(io::Disk& disk, std::string data_dir, const std::string& wal_dir)
      : disk_(disk), data_dir_(std::move(data_dir)), wal_dir_(cluster::Paths::in(data_dir_).wal(wal_dir)) {}
  base::Status open_store(io::OpenMode mode, const std::function<bool()>& wait);
  base::Status try_open(const datadir::FoundStore& found, io::OpenMode mode);
  base::Status lock_database(io::OpenMode mode);
  // The rows to read: those of the overlay, our store or the database.
  base::Result<std::shared_ptr<storage::Engine>> rows() const;
  uint64_t store_bytes() const;
  datadir::MemberDatabase member_database() const { return {disk_, cluster::Paths::in(data_dir_).member}; }
  std::string database_path() const { return member_database().path(); }

  base::Status check_installation() const;
  base::Status save(const datadir::DatabaseFile& file, const datadir::Progress& progress);
  base::Status write_new_database(const datadir::Progress& progress);
  base::Status rewrite_store(const datadir::Progress& progress);
  base::Status erase_copies();
  // Call it at most once: the lock stays on the old file.
  base::Status rewrite_database(const datadir::Progress& progress);
  base::Status copy_database(const datadir::DatabaseFile& file, const datadir::Progress& progress);

  io::Disk& disk_;
  const std::string data_dir_, wal_dir_;
  // If read-only: LevelDB writes when it opens, so it runs on a disk that keeps changes in memory, and we hold its real lock.
  std::unique_ptr<io::File> store_lock_;
  std::unique_ptr<io::Disk> overlay_disk_;
  std::shared_ptr<storage::LevelDbEngine> engine_;
  std::shared_ptr<storage::Engine> below_overlay_, overlay_;
  // Null unless is_database(). What Go etcd locks: its database, and the newest segment of a WAL in the default place.
  std::unique_ptr<io::File> database_lock_, log_lock_;
};

// StoppedMember::hash() of a snapshot or a database. Other errors: `stat PATH: no such file or directory`; kDataLoss.
base::Result<mvcc::KeyHash> hash_of_file(io::Disk& disk, const std::string& path, int64_t revision,
                                         const std::function<bool()>& wait);

}  // namespace offline
