// Rebuilds the cluster's store as it was at one moment: imports a full copy from before it, then applies the log as a member
// does. Users, leases, alarms and compactions are therefore those of that moment, too. Blocking; flat memory.
//
// A replay ends with a state that the cluster had at that moment, or with an error and no output. It compares its revision with
// the cluster's at each mark, and refuses a time that no mark or heartbeat covers. If a full copy or a merged chunk is damaged,
// it uses the older files that hold the same data.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "backup/archive.h"
#include "backup/check.h"
#include "backup/restore/moment.h"
#include "backup/restore/replay_member.h"
#include "base/status.h"
#include "datadir/progress.h"
#include "io/disk.h"

namespace backup {

struct ReplayResult {
  TimelineId timeline;
  base::Index index;
  int64_t revision = 0;
  int64_t unix_ms = 0;
  uint64_t entries = 0;              // applied on top of the full copy
  std::vector<std::string> skipped;  // why files were not used
  std::string fingerprint;           // equal for equal states of one timeline; set by replay_store()
};

// Writes a snapshot file, as `etcdctl snapshot save` does, through `disk`. The folder `scratch` is created and removed, and
// needs as much space as the store. Errors name the missing or damaged file, or the moments that the backup has.
base::Result<ReplayResult> replay(Archive& archive, const Cluster& cluster, const Moment& moment, const std::string& scratch,
                                  io::Disk& disk, const std::string& snapshot_path,
                                  const datadir::Progress& progress = nullptr);

// Writes the store of a stopped member into the new folder FOLDER/member/store.
base::Result<ReplayResult> replay_store(Archive& archive, const Cluster& cluster, const Moment& moment,
                                        const std::string& folder, const datadir::Progress& progress = nullptr);

// Verifies a range: replays from each of its full copies up to the next one, and from the last one to the end of the range.
base::Status replay_range(Archive& archive, const Range& range, const std::string& scratch,
                          const datadir::Progress& progress = nullptr);

// The store of a moment, open for reading. The destructor removes `scratch`.
class RestoredStore {
 public:
  static base::Result<std::unique_ptr<RestoredStore>> open(Archive& archive, const Cluster& cluster, const Moment& moment,
                                                           const std::string& scratch,
                                                           const datadir::Progress& progress = nullptr);
  ~RestoredStore();
  RestoredStore(const RestoredStore&) = delete;
  RestoredStore& operator=(const RestoredStore&) = delete;

  const ReplayResult& reached() const { return reached_; }
  const ReplayMember& store() const { return *member_; }

 private:
  explicit RestoredStore(std::string scratch) : scratch_(std::move(scratch)) {}
  const std::string scratch_;
  std::unique_ptr<ReplayMember> member_;
  ReplayResult reached_;
};

}  // namespace backup
