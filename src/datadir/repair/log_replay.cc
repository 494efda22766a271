#include "datadir/repair/log_replay.h"

#include <algorithm>
#include <span>
#include <vector>

#include "datadir/data_dir.h"

namespace datadir {

base::Result<storage::Wal::Read> read_log_for_replay(const cluster::Config& config, io::Disk& disk, base::Index applied) {
  const std::string dir = config.effective_wal_dir();
  const base::Result<std::vector<storage::WalSnapshot>> snapshots = storage::Wal::valid_snapshots(disk, dir);
  if (!snapshots.ok()) return snapshots.status();
  base::Status incomplete(base::Code::kDataLoss,
                          "the log in " + dir + " does not reach back to entry " + std::to_string(applied.value() + 1));
  const auto first_later = std::ranges::upper_bound(*snapshots, applied, {}, &storage::WalSnapshot::index);
  if (first_later == snapshots->begin()) return incomplete;
  const storage::WalSnapshot& start = *(first_later - 1);
  const std::span<const storage::WalSnapshot> later(first_later, snapshots->end());

  base::Result<storage::Wal::Read> read = storage::Wal::read_after(disk, dir, start, wal_options(config));
  if (!read.ok()) return read;
  // An entry with the index and term of a snapshot proves that all entries before it were committed (Raft 5.3). No leader
  // writes in term 1, so a snapshot of that term comes from a restore.
  const std::vector<storage::WalEntry>& entries = read->contents.entries;
  for (const storage::WalSnapshot& snapshot : later) {
    const size_t count = snapshot.index - start.index;
    if (snapshot.term <= base::Term(1) || count > entries.size() || entries[count - 1].term != snapshot.term) return incomplete;
  }
  return read;
}

}  // namespace datadir
