// Replaces a damaged store from the one source that lifecycle/start/plan.h has named. The member keeps its id, its vote and its
// log, so it has forgotten nothing that it acknowledged. Runs while the member is closed, and takes no part in Raft. Blocking.
//
//   1. take member/snap/db, or fetch a peer's database to member/store.fetched; check that it continues our log
//   2. import it into member/store.importing, and bring it up to the log's newest snapshot (store_catch_up.h)
//   3. if the log does not hold the database's last entry, append a snapshot record, as for a snapshot from a leader
//   4. rename store to store.set-aside-N, and store.importing to store
//
// Invariants: the old store is untouched until its replacement is durable. A kill at any step leaves a directory in which the
// next start opens the old store, or finds it behind the log and repeats the repair, or finds it done. A member whose log is
// damaged is never repaired here.
#pragma once

#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "cluster/config.h"
#include "cluster/membership.h"
#include "datadir/lineage.h"
#include "datadir/locked_file.h"
#include "io/disk.h"

namespace recovery {

// In the order in which they are tried.
enum class RepairSource {
  kDatabaseFile,
  kRecentWrites,  // datadir/repair/recent_writes.h
  kPeers,
};

struct RepairPlan {
  RepairSource source = RepairSource::kPeers;
  std::string cause;
  base::NodeId self;
  uint64_t cluster_id = 0;
  base::Term term;
  base::Index log_start;               // of the log's newest snapshot
  std::vector<cluster::Member> peers;  // the id is kNoNode for those that only --initial-cluster names
  bool has_diverged = false;
  datadir::Lineage lineage = {};
  base::Index last_index{};
  bool trusts_own_files = true;  // otherwise only a peer has the right data
};

// The result of fetching a snapshot, or of a whole attempt to repair.
struct RepairResult {
  enum class Outcome {
    kDone,
    kFailed,        // a later attempt may succeed
    kLocalFault,    // this member cannot store the data from any source
    kNoSnapshot,    // a peer belongs to the cluster and runs, but has no way to give this member a snapshot
    kOtherCluster,  // a member of another cluster answers at the address of a peer
    kRemoved,       // this member was removed from the cluster
  };
  RepairResult(Outcome how, base::Status why) : outcome(how), error(std::move(why)) {}
  RepairResult(base::Status status) : RepairResult(status.ok() ? Outcome::kDone : Outcome::kFailed, status) {}
  RepairResult(base::Term term) : outcome(Outcome::kDone), peer_term(term) {}
  RepairResult(const base::Result<base::Term>& term) : RepairResult(term.ok() ? RepairResult(*term) : term.status()) {}
  bool ok() const { return outcome == Outcome::kDone; }

  Outcome outcome;
  base::Status error;                   // ok if done
  base::Term peer_term;                 // of a fetch that is done: the peer's Raft term, read after the database was taken
  std::vector<cluster::Member> listed;  // with kNoSnapshot: the members, as that peer lists them
};

struct SnapshotRequest {
  const RepairPlan& plan;
  const cluster::Member& peer;
  base::Index applied_min;                    // an older database is useless
  std::string path;                           // where to write it
  std::function<bool()> make_room = nullptr;  // as for datadir::check_room_for_database()
};
using FetchSnapshot = std::function<RepairResult(const SnapshotRequest&)>;

// What keeps member/snap/db from repairing the store. Reads all of it, and changes nothing.
base::Status check_database_file(const cluster::Config& config, io::Disk& disk, const RepairPlan& plan);
// Deletes that file, unless it could repair the store. Returns whether that has freed space.
bool make_room_for_repair(const cluster::Config& config, io::Disk& disk, const RepairPlan& plan);

// With kPeers, it tries each once, and `attempt` counts such calls from 0. The error then gives the reason for each peer. The
// outcome is kNoSnapshot if it was for any peer, and otherwise kOtherCluster if that was.
RepairResult repair_store(const cluster::Config& config, io::Disk& disk, const base::Clock& clock, const RepairPlan& plan,
                          const FetchSnapshot& fetch, size_t attempt);

}  // namespace recovery
