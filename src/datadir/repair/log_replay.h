// The entries between a store and the newest snapshot of its log. A repair needs them when the store that it could get is
// behind: its recent writes were taken back, the only sound peer lags, or member/snap/db is old. They may be many
// times the memory limit, so they are read twice and never collected. Takes no lock, changes nothing. Blocking.
#pragma once

#include <functional>
#include <map>
#include <string>

#include "base/ids.h"
#include "base/status.h"
#include "io/disk.h"
#include "storage/raft_state.h"

namespace datadir {

class OlderEntries {
 public:
  // Those after `applied`, up to `snapshot`. kDataLoss unless they are the cluster's whole history in between: segments may be
  // purged, a received snapshot leaves a gap, and a restore brings data that no entry describes.
  // REQUIRES: `applied` < snapshot.index. `disk` outlives the result.
  static base::Result<OlderEntries> find(io::Disk& disk, const std::string& wal_dir, base::Index applied,
                                         const storage::WalSnapshot& snapshot);

  // The entry that they continue, without a configuration.
  storage::WalSnapshot start() const { return {applied_, term_at(applied_), {}}; }
  // Visits them in order, without those that a later leader has replaced.
  base::Status for_each(const std::function<void(const storage::WalEntry&)>& visit) const;

 private:
  OlderEntries(io::Disk& disk, std::string wal_dir, base::Index applied)
      : disk_(&disk), wal_dir_(std::move(wal_dir)), applied_(applied), last_(applied) {}
  // 0: there is no such entry.
  base::Term term_at(base::Index index) const;
  // The entry replaces all from its index on.
  void add(base::Index index, base::Term term);

  io::Disk* disk_;
  std::string wal_dir_;
  base::Index applied_, last_;
  std::map<base::Index, base::Term> terms_;  // by the first entry of each, from `applied_` on
};

}  // namespace datadir
