// One pass of the scrub over a running member's files, in bounded steps: LevelDB's manifest, logs and tables, every row and its
// value, member/snap/db, the saved index, the WAL and the .snap files. Their checksums are verified through the page cache, and
// the device is compared with that (io/page_cache.h). It also notices files that are missing. Only the snap directory is
// changed: it is created if it is gone, and a damaged .snap file is renamed to *.broken. Blocking; one thread at a time.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <vector>

#include "base/ids.h"
#include "cluster/config.h"
#include "cluster/paths.h"
#include "io/disk.h"
#include "member/integrity/database_check.h"
#include "storage/leveldb/leveldb_engine.h"

namespace member {

struct ScrubOutcome {
  base::Status store, database, log, index, snap;  // the damage found in each
  uint32_t index_file = 0;                         // the number of the file that `index` is about
  base::Index snapshot_index;                      // of the log's newest snapshot record
};

// Empty if the key is unknown.
struct DamagedValue {
  std::string key;
  int64_t revision = 0;
  std::string row;
  friend bool operator==(const DamagedValue&, const DamagedValue&) = default;
};

class ScrubPass {
 public:
  // `disk` and `store` outlive this. The log has been written up to `saved_index`. Without that, only the store is read.
  ScrubPass(const cluster::Config& config, io::Disk& disk, const storage::LevelDbEngine& store,
            std::optional<base::Index> saved_index);

  // Before the first step: only the log and the .snap files are read.
  void leave_out_store() { steps_ = {{Kind::kListSegments, {}}}; }

  // Returns the bytes that it has read. A step that fails is repeated by the next call, until skip() or record_damage().
  base::Result<uint64_t> step();
  void skip() { steps_.pop_front(); }
  void record_damage(const base::Status& damage);
  bool done() const { return steps_.empty(); }
  // About the step that has just failed.
  bool reads_rows() const { return steps_.front().kind == Kind::kRows; }
  bool reads_device() const { return steps_.front().kind == Kind::kDevice; }
  const DamagedValue& damaged_value() const { return damaged_value_; }
  const ScrubOutcome& outcome() const { return outcome_; }

 private:
  enum class Kind {
    kManifest,
    kTable,
    kValueFiles,
    kRows,
    kListStore,
    kDevice,
    kDatabase,
    kDatabaseDevice,
    kListIndex,
    kIndexFile,
    kListSegments,
    kSegment,
    kWholeLog,
    kSnaps
  };
  struct Step {
    Kind kind;
    std::string name;                       // a path; for kRows, the first row
    uint32_t number = 0;                    // of an index file
    uint64_t offset = 0, end = UINT64_MAX;  // of what is still to be compared with the device
  };

  base::Result<uint64_t> run(const Step& step);
  base::Result<uint64_t> list_tables();
  base::Result<uint64_t> check_table(const std::string& path) const;
  base::Result<uint64_t> read_rows(const std::string& first);
  base::Result<uint64_t> list_store_files();
  base::Result<uint64_t> check_device(const Step& step);
  base::Result<uint64_t> check_database();
  base::Result<uint64_t> list_index_files();
  base::Result<uint64_t> check_index_file(uint32_t number) const;
  base::Result<uint64_t> list_segments();
  base::Result<uint64_t> check_segment(const std::string& path);
  base::Status check_log_is_complete() const;
  base::Result<uint64_t> check_snap_files();

  io::Disk& disk_;
  const storage::LevelDbEngine& store_;
  const std::string member_dir_, store_dir_, wal_dir_, snap_dir_;
  const base::Index saved_index_;
  std::deque<Step> steps_;
  DatabaseCheck database_{disk_, cluster::Paths{member_dir_}.database()};
  std::vector<std::string> segments_;  // names, oldest first
  size_t segments_read_ = 0;
  base::Index highest_index_;  // of the entries and snapshot records read so far
  ScrubOutcome outcome_;
  DamagedValue damaged_value_;
};

}  // namespace member
