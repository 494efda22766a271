// Completes the database of etcd 3.5 or older at takeover. Those versions keep part of their state only in the v2 store, which
// they rebuild at every start from the newest .snap file and the log. This class does the same once, and writes the result:
//   all of them   the v2 keys, and the rows of members that the database lacks
//   up to 3.4     also the term of the last applied entry, Raft's configuration, and the whole member list, because their
//                 member rows may be ahead of their keys
// Invariant: what is written is the state as of the database's consistent index. Later entries may be uncommitted; the applier
// handles them. Blocking.
#pragma once

#include <memory>

#include "cluster/config.h"
#include "datadir/data_dir.h"
#include "datadir/found_store.h"
#include "discovery/bootstrap.h"
#include "storage/backend.h"
#include "storage/memory_engine.h"

namespace datadir {

class LegacyStore {
 public:
  // Rebuilds the state in memory and decides whether the takeover may proceed. Changes nothing on disk; accepts any store.
  // kFailedPrecondition: there are v2 keys but no --enable-v2, v2 authentication is enabled, another member still runs a
  // version that cannot share a log with us, or --hold-cluster-version asks for a way back that does not exist.
  // kDataLoss: the .snap file is missing or corrupt.
  base::Status inspect(io::Disk& disk, const cluster::Config& config, const discovery::PeerGetter& ask, const FoundStore& store,
                       const storage::WalContents& log);
  // Writes the rebuilt state into the inspected store. Does nothing for newer stores, or when called again.
  base::Status complete(storage::Engine& engine);

 private:
  bool is_3_4_ = false;                             // or older
  bool has_v2_data_ = false;                        // v2 keys or users were written at some time
  base::Term term_;                                 // of the last applied entry
  std::unique_ptr<storage::MemoryEngine> rebuilt_;  // member and v2 rows as of that entry; null: nothing to write
};

// Snapshot records of etcd 3.4 and older name no members, and a log may start with one long after the upgrade. Fills them in
// from the store.
base::Status fill_snapshot_members(DataDir* data);

}  // namespace datadir
