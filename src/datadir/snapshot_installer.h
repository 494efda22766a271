// Installs a received database into the storage engine, in bounded steps on the helper thread. Both are walked in key order and
// only differences are written, since a lagging member already has most rows. Until this finishes, the engine mixes old and new
// rows. Invariant: a marker row is written first and erased last, and the database is kept until then; a start that finds the
// marker repeats the installation. Existing readers keep their views.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "base/ids.h"
#include "base/status.h"
#include "io/disk.h"
#include "storage/bolt/reader.h"
#include "storage/engine.h"

namespace datadir {

class SnapshotInstaller {
 public:
  // `path`: a bbolt database, see received_database_path().
  SnapshotInstaller(storage::Engine& engine, io::Disk& disk, std::string path, base::Index index);

  // Runs one step. True: the engine durably holds the database. After a read or write error the database must be kept.
  base::Result<bool> step();

  uint64_t rows_written() const { return rows_written_; }

 private:
  base::Status open();
  base::Status write();
  bool more_old() const { return old_->valid(); }
  void next_new();

  storage::Engine& engine_;
  io::Disk& disk_;
  const std::string path_;
  const base::Index index_;
  std::unique_ptr<storage::bolt::Reader> new_;
  std::shared_ptr<const storage::EngineSnapshot> before_;
  std::unique_ptr<storage::EngineIterator> old_;
  storage::WriteBatch batch_;
  std::string new_key_;  // with the bucket's byte; empty: no more
  uint64_t rows_written_ = 0;
  size_t seen_bytes_ = 0;
};

// At startup: completes the installation if the engine is in the middle of one, or ends before the log's snapshot, and the
// database exists. Does nothing otherwise. Blocking.
base::Status finish_installation(storage::Engine& engine, io::Disk& disk, const std::string& snap_dir,
                                 base::Index snapshot_index);

}  // namespace datadir
