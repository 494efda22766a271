// Installs a received database into the storage engine, in bounded steps on the commit thread. Both are walked in key order and
// only differences are written, since a lagging member already has most rows. Until this finishes, the engine mixes old and new
// rows. Existing readers keep their views.
//
// Invariant: a marker row is written first and erased last, and what is not durably installed stays in the database; a start
// that finds the marker continues the installation.
//
// The database becomes member/snap/db if there is room. Otherwise a large one is consumed, so that the disk need not hold it
// twice. It is renamed (kConsumedSuffix), and after each sixteenth of it comes a checkpoint: 1. the rows so far become
// durable, 2. a row records the next key, 3. the space of the leaves before that key is released.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/ids.h"
#include "base/status.h"
#include "io/disk.h"
#include "storage/bolt/reader.h"
#include "storage/engine.h"

namespace datadir {

struct InstallOptions {
  size_t write_bytes = 2u << 20;           // of one engine write
  uint64_t consumed_bytes_min = 8u << 20;  // a smaller database stays whole
  // Is asked once, with the size of the database, whether that is to stay whole and become `kept_path`. Null: no.
  std::function<bool(uint64_t bytes)> keeps = nullptr;
  std::string kept_path{};
};

class SnapshotInstaller {
 public:
  // `path`: a bbolt database, see received_database_path().
  SnapshotInstaller(storage::Engine& engine, io::Disk& disk, std::string path, base::Index index,
                    const InstallOptions& options = {});

  // Runs one step. True: the engine durably holds the database. After a read or write error the database must be kept.
  base::Result<bool> step();
  // REQUIRES: step() has returned true.
  void remove_database();

  uint64_t rows_written() const { return rows_written_; }

 private:
  struct Extent {
    uint64_t offset = 0, bytes = 0;
  };

  std::string consumed_path() const;
  base::Status open();
  base::Status mark();
  base::Status open_consumed();
  base::Status resume();
  void on_page(const storage::bolt::Reader::PageUse& page);
  bool is_checkpoint_due() const;
  base::Status checkpoint();
  base::Status write();
  bool more_old() const { return old_->valid(); }
  void next_new();

  storage::Engine& engine_;
  io::Disk& disk_;
  const std::string path_;
  const base::Index index_;
  const InstallOptions options_;
  std::unique_ptr<storage::bolt::Reader> new_;
  std::shared_ptr<const storage::EngineSnapshot> before_;
  std::unique_ptr<storage::EngineIterator> old_;
  storage::WriteBatch batch_;
  std::string new_key_;  // with the bucket's byte; empty: no more
  uint64_t rows_written_ = 0;
  size_t seen_bytes_ = 0;
  bool is_kept_ = false;

  std::unique_ptr<io::File> consumed_;  // null: the database stays whole
  std::optional<Extent> leaf_;          // that of new_key_
  std::vector<Extent> finished_;        // the leaves before it, since the last checkpoint
  uint64_t finished_bytes_ = 0;
};

// At startup: completes the installation if the engine is in the middle of one, or ends before the log's snapshot, and the
// database exists. Does nothing otherwise. Blocking.
base::Status finish_installation(storage::Engine& engine, io::Disk& disk, const std::string& snap_dir,
                                 base::Index snapshot_index, const InstallOptions& options = {});

}  // namespace datadir
