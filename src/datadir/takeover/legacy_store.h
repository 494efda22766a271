// Decides whether a Go etcd's database can be taken over, and with which members. etcd 3.5 and older keep the true member list
// and the v2 keys only in the v2 store, which they rebuild at every start from the newest .snap file and the log; the member
// rows of their database may be ahead, behind or of another cluster (old_tools.h). This class does the same once, and writes
// the result: the member rows, Raft's configuration, the term of the last applied entry and the v2 keys.
// Invariant: what is written is the state as of the database's consistent index. Later entries may be uncommitted; the applier
// handles them. Blocking.
#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "cluster/config.h"
#include "cluster/membership.h"
#include "datadir/found_store.h"
#include "discovery/bootstrap.h"
#include "storage/backend.h"
#include "storage/memory_engine.h"

namespace datadir {

struct DataDir;

class LegacyStore {
 public:
  // Rebuilds the state in memory and decides whether the takeover may proceed. Changes nothing on disk; accepts any store that
  // fits the log.
  // kFailedPrecondition: there are v2 keys but no --enable-v2, v2 authentication is enabled, --hold-cluster-version asks for a
  // way back that does not exist, a backup lacks --force-new-cluster, or a removed member has it.
  // kDataLoss: the .snap file is missing or corrupt, or a voter has no row.
  base::Status inspect(io::Disk& disk, const cluster::Config& config, const FoundStore& store, const storage::WalContents& log);
  // The members that the inspected database will have. Empty for our own store, or if a received snapshot replaces it.
  const std::vector<cluster::Member>& members() const { return members_; }
  // kFailedPrecondition: another member still runs a version that cannot share a log with us.
  base::Status check_peers(const discovery::PeerGetter& ask, base::NodeId self) const;
  // Writes the rebuilt state into the inspected store. Does nothing for our own stores, or when called again.
  base::Status complete(storage::Engine& engine);

 private:
  base::Status rebuild(io::Disk& disk, const cluster::Config& config, const FoundStore& store, const storage::WalContents& log,
                       bool is_3_4);
  base::Status try_members(io::Disk& disk, const cluster::Config& config, const FoundStore& store,
                           const storage::WalContents& log);

  bool has_v2_data_ = false;                        // v2 keys or users were written at some time
  base::Term term_;                                 // of the last applied entry; 0: nothing to write
  std::unique_ptr<storage::MemoryEngine> rebuilt_;  // member and v2 rows as of that entry; null: nothing to write
  std::vector<cluster::Member> members_;
  std::vector<cluster::Member> final_members_;          // at the end of the log
  std::optional<discovery::MinorVersion> oldest_peer_;  // that those may run; nullopt: any
};

// Snapshot records of etcd 3.4 and older name no members, and a log may start with one long after the upgrade. Fills them in
// from the .snap file, or else from the store.
base::Status fill_snapshot_members(io::Disk& disk, const cluster::Config& config, DataDir* data);

}  // namespace datadir
