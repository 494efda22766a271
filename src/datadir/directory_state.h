// Classifies a data directory: whether it holds a member, and whether its log and its store can be trusted. Every decision to
// start, join or repair is made from these facts. Changes nothing. Blocking.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "base/ids.h"
#include "base/status.h"
#include "cluster/config.h"
#include "cluster/membership.h"
#include "datadir/lineage.h"
#include "datadir/locked_file.h"
#include "datadir/repair/store_finding.h"
#include "io/disk.h"
#include "storage/wal/wal.h"

namespace datadir {

struct DirectoryState {
  enum class Log {
    kNone,     // the directory has never held a member
    kLost,     // it holds a member's files, set-aside copies or an unfinished restore, but no log
    kDamaged,  // the log is corrupt, or lacks entries that the store has applied
    kSound,
  };
  Log log = Log::kNone;
  std::string log_damage;  // kLost and kDamaged: what is wrong
  Lineage lineage;         // without its origin while it is pending
  bool has_unfinished_restore = false;

  // --- kSound only ---
  base::NodeId self;
  uint64_t cluster_id = 0;
  base::Term term;        // the highest in the log
  base::Index log_start;  // of the log's newest snapshot
  base::Index last_index;
  base::Term last_term;    // of the entry at last_index
  base::Index last_write;  // no later entry is a client's write
  int64_t revision = 0;    // of the store, which may be behind the log; 0: unknown
  bool log_is_empty = false;
  bool is_removed = false;  // according to the store
  // Set if the log is as a restore leaves it: a snapshot of the founders' entries, and nothing after it.
  std::vector<base::NodeId> restored_voters;
  // The other members, as far as the log, the .snap files and --initial-cluster name them. The id is kNoNode for those that
  // only the flag names. Empty if the log says that this member is alone.
  std::vector<cluster::Member> peers;
  cluster::Member known_as;  // its name and peer URLs in the membership, with earlier URLs; empty if unknown
  // Why the store must be replaced. nullopt: it is usable, or its fault is one that a new copy would not cure.
  std::optional<StoreFinding> store_damage;
};

// Only opening a store reads enough of it to find damage, so `open_error` is part of the evidence: what open_data_dir() or the
// member's recovery returned, or ok if neither was tried. Errors: the directory cannot be examined, or is in use.
base::Result<DirectoryState> classify_directory(const cluster::Config& config, io::Disk& disk, const WaitForLock& wait,
                                                const base::Status& open_error = {});

// Whether classify_directory() could report a damaged store. Unlike that function, it does not read the log.
bool is_store_suspect(const cluster::Config& config, io::Disk& disk, const base::Status& open_error);

// Whether the member directory has more than an interrupted first start of --initial-cluster-state auto leaves behind.
base::Result<bool> has_member_files(const cluster::Config& config, io::Disk& disk);

// Reads the log from its newest snapshot on, without repairing its tail. Returns the error of reading, or that of `visit`.
base::Status visit_log(const cluster::Config& config, io::Disk& disk,
                       const std::function<base::Status(const storage::WalContents&)>& visit);

}  // namespace datadir
