// Opens or creates a member's directories, log and storage engine, once lifecycle/start/plan.h has decided to run on them.
//   <data-dir>/member/wal        the Raft log, in etcd's format
//   <data-dir>/member/snap       .snap files
//   <data-dir>/member/store      LevelDB: all buckets (storage/keyspace.h)
//   <data-dir>/member/snap/db    our export, or the database of a Go etcd that ran here; imported if found_store.h selects it
// Blocking; called once, before the loops run.
#pragma once

#include <algorithm>
#include <memory>
#include <string>
#include <vector>

#include "base/ids.h"
#include "base/status.h"
#include "cluster/config.h"
#include "cluster/membership.h"
#include "datadir/survey.h"
#include "discovery/bootstrap.h"
#include "io/disk.h"
#include "storage/leveldb/leveldb_engine.h"
#include "storage/wal/wal.h"

namespace datadir {

struct DataDir {
  base::NodeId self;
  uint64_t cluster_id = 0;
  // Members of a new cluster, by id; empty when the log has entries already.
  std::vector<cluster::Member> bootstrap_members;
  // Members of the cluster being joined, including this one. They are the peers until the log or a snapshot names them.
  std::vector<cluster::Member> existing_members;
  std::unique_ptr<storage::Engine> engine;
  storage::LevelDbEngine* store = nullptr;  // `engine`, if it is the one in member/store
  std::unique_ptr<storage::Wal> wal;
  storage::WalContents log;       // the entries after `snapshot`
  storage::WalSnapshot snapshot;  // index 0: none
  Marks marks;
  bool is_imported = false;  // this start has made the store of member/snap/db
  base::Index forced_after;  // --force-new-cluster has just removed the other members after this entry; 0: not so
};

// What lifecycle/start/plan.h has chosen.
struct Opening {
  enum class Kind { kFound, kJoin, kRestart, kForce };
  Kind kind;
  bool imports_database = false;  // member/snap/db becomes the store

  // There is no log yet, or its first start ended before any entry was durable.
  bool is_first_start() const { return kind == Kind::kFound || kind == Kind::kJoin; }
};

// The options with which a member opens its log and its store.
storage::WalOptions wal_options(const cluster::Config& config);
storage::LevelDbOptions store_options(const cluster::Config& config);

// Free space that a store of that size needs to merge tables and move values.
constexpr uint64_t store_reserve_bytes(uint64_t store_bytes) { return std::min<uint64_t>((4u << 20) + store_bytes, 64u << 20); }

// Whether `config.data_dir` holds a member's log.
base::Result<bool> has_log(const cluster::Config& config, io::Disk& disk);
// Errors have etcd's texts; for corruption they name the file and the remedy. `ask` queries other members.
// REQUIRES: the survey that has read `files` has found no fault in them.
base::Result<DataDir> open_data_dir(const cluster::Config& config, io::Disk& disk, const discovery::PeerGetter& ask,
                                    Opening opening, SurveyedFiles files);

// For a store whose member/snap an operator has removed: the member is to rebuild its data from the log, as Go etcd would.
base::Status set_purged_store_aside(const cluster::Config& config, io::Disk& disk);
// For a store whose log an operator has removed as well: the member is to begin as a new one.
base::Status set_abandoned_store_aside(const cluster::Config& config, io::Disk& disk);

}  // namespace datadir
