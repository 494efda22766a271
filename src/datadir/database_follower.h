// One bbolt file that follows a store by appending (storage/bolt/appender.h). Blocking; the thread that writes to the store.
//
// It takes every change of the store except a compaction's: the compacted revisions stay, and so does the file's own
// finishedCompactRev, so that whoever opens the file compacts it up to scheduledCompactRev.
//
// Invariant: after its last revision at the time of create() or open(), the file has every revision. Without a tombstone, a
// deleted key would come back. So the store must erase no revision that the file has not got.
#pragma once

#include <absl/container/btree_map.h>

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "base/status.h"
#include "datadir/member_database.h"
#include "datadir/progress.h"
#include "io/disk.h"
#include "storage/bolt/appender.h"
#include "storage/engine.h"

namespace datadir {

// After an error of any function, the object is of no more use. The file is as after the last publish().
class DatabaseFollower {
 public:
  // Both are to be followed by copy_revisions(), copy_other_rows() and publish(). `store` outlives the object.
  static base::Result<std::unique_ptr<DatabaseFollower>> create(io::Disk& disk, const std::string& path,
                                                                const storage::Engine& store);
  // Any sound database that holds an earlier state of the store. One without our seal is read once, for its checksum.
  static base::Result<std::unique_ptr<DatabaseFollower>> open(io::Disk& disk, const std::string& path,
                                                              const storage::Engine& store);

  // kOutOfRange: the store may have erased revisions that the file lacks, or its revisions are others.
  base::Status check_can_catch_up() const;
  // Copies about `bytes_max`. True: the file has all revisions that the store has now. Until then it holds a view of the store.
  base::Result<bool> copy_revisions(uint64_t bytes_max);
  // Writes the differences in the other buckets. It reads them whole.
  base::Status copy_other_rows();
  // Those two and publish().
  base::Status catch_up();

  // The rows that the store has just taken.
  base::Status add(const storage::Changes& changes);
  // Makes all that visible and durable. kAborted or kNotFound: another program has changed, replaced or deleted the file.
  base::Status publish();
  // Durably gives the published file another name.
  base::Status rename(const std::string& path);

  uint64_t size_bytes() const { return appender_ != nullptr ? appender_->size_bytes() : meta_->end * meta_->page_bytes; }
  // Of the rows that are neither revisions nor leases, as of copy_other_rows().
  uint64_t other_bytes() const { return other_bytes_; }
  // Memory that waits for publish().
  size_t held_bytes() const { return held_bytes_; }

 private:
  DatabaseFollower(io::Disk& disk, std::string path, const storage::Engine& store);
  base::Result<std::unique_ptr<io::File>> open_unchanged() const;
  base::Status begin();
  void set(std::string_view key, std::optional<std::string_view> value);
  void open_view();

  io::Disk& disk_;
  std::string path_;
  const storage::Engine& store_;
  std::optional<storage::bolt::Meta> meta_;  // the newest in the file; nullopt: the file is new
  // Null between transactions, so that the space of a file that was deleted is free.
  std::unique_ptr<storage::bolt::Appender> appender_;
  std::string last_revision_;  // as a key of the store
  std::optional<std::string> finished_compaction_;
  std::shared_ptr<const storage::EngineSnapshot> view_;
  std::unique_ptr<storage::EngineIterator> revisions_;  // null: no view is held
  // Changes of the other buckets, which the appender needs in order. nullopt: erased.
  absl::btree_map<std::string, std::optional<std::string>> held_;
  size_t held_bytes_ = 0;
  uint64_t other_bytes_ = 0;
};

// Replaces the file by a new one, with all of a store that does not change meanwhile. Leaves nothing behind if it fails.
base::Status write_database_of(io::Disk& disk, const MemberDatabase& database, const storage::Engine& store,
                               const Progress& progress);

}  // namespace datadir
