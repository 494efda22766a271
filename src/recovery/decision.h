// What a member with --initial-cluster-state auto does next: a pure function of its own state and of one round of answers.
// README.md here explains why the rules give at most one cluster.
#pragma once

#include <chrono>
#include <optional>
#include <string>
#include <vector>

#include "datadir/markers.h"
#include "recovery/protocol.h"

namespace recovery {

// A member whose log was rolled back waits this long before it joins again, because the others may be rolled back next.
inline constexpr std::chrono::seconds kRollbackPause{20};

enum class VolumeState {
  kEmpty,    // has never held data
  kLog,      // has a sound log
  kDamaged,  // has held data, but its log is lost or damaged
};

// A cluster whose backup is at --backup-url.
struct BackedUpCluster {
  uint64_t id = 0;
  // False if it was founded empty, or shares no peer URL with --initial-cluster, like a drill.
  bool may_be_restored_here = true;
};
using BackupListing = base::Result<std::vector<BackedUpCluster>>;

struct LocalState {
  // The member as its flags and its log describe it. Without a log, the ids are 0.
  Report own;
  std::vector<std::string> listen_peer_urls;
  net::UrlsMap founders;              // --initial-cluster
  bool rejoins_after_removal = true;  // --rejoin-after-removal
  bool is_forced = false;             // --force-new-cluster is set, and there is a log, sound or not
  std::string member_dir, wal_dir;    // for remedies; `wal_dir` only if it is outside `member_dir`

  VolumeState volume = VolumeState::kEmpty;
  std::string damage;    // kDamaged: what is wrong
  base::NodeId next_id;  // unless keeps_id(): an id that has never been used in Raft

  // --- kLog only ---
  bool log_is_empty = false;
  cluster::Member known_as;                   // the name and the peer URLs that the log has or had for it; empty if unknown
  std::vector<base::NodeId> restored_voters;  // set while the log has no entry since its restore
  std::optional<datadir::Exclusion> exclusion;
  std::optional<std::vector<uint64_t>> replaced_clusters;  // nullopt: unknown

  bool has_listened = false;  // for long enough that the members of an existing cluster would have connected
  bool has_paused = false;    // for kRollbackPause
  // nullopt: not read yet. Empty if there is no backup URL.
  std::optional<BackupListing> backup;
  // Of the last decision.
  uint64_t proposed_cluster_id = 0;
  std::string gave_way;

  bool is_excluded_as(datadir::Exclusion::Kind kind) const { return exclusion && exclusion->kind == kind; }
  // The member may still run on its log. Otherwise it can only found or join.
  bool keeps_id() const {
    return volume == VolumeState::kLog && (!exclusion || is_excluded_as(datadir::Exclusion::Kind::kOtherLineage));
  }
  // What it answers to the other members.
  Report report() const;
};

struct Decision {
  enum class Action {
    kWait,
    kRun,          // start on the existing log; `reason`, if any, is a warning
    kRename,       // give the restored log the id `cluster_id`
    kBootstrap,    // set old data aside, create a log for `bootstrap`, and start
    kRequestJoin,  // send a JoinRequest for `cluster_id` to `urls`
    kExclude,      // record `exclusion`, and decide again
    kReadmit,      // the cause of the exclusion is gone: remove it, and decide again
    kNewId,        // the saved id has been used: go on under another
    kReadBackup,   // fill in LocalState::backup and decide again
    kFail,         // exit with `reason`
  };
  Action action = Action::kWait;
  std::string reason, remedy;
  bool meets_other_lineage = false;  // kWait
  bool gives_way = false;            // kWait: it will not run by itself, so the others need not wait for it
  discovery::Bootstrap bootstrap;
  uint64_t cluster_id = 0;  // kWait: the cluster that this member agrees to found; 0: none
  std::vector<std::string> urls;
  datadir::Exclusion exclusion;
};

// What an operator can do about a cluster that has lost its quorum.
inline constexpr std::string_view kQuorumRemedy =
    "if the missing members run, they cannot be reached or they refuse this member: see their logs, and force nothing; "
    "otherwise start them with their data; if their data is lost for good, restart one member that has its data once with "
    "--force-new-cluster, which may lose the latest writes, or restore a backup; the others then join by themselves";

datadir::Exclusion removal_of(base::NodeId id, datadir::Addresses told_by = {});

// The cluster id that a member which was restored with others, and has no entry since, should take instead of its own.
std::optional<uint64_t> find_restored_cluster(const Report& own, const std::vector<Contact>& contacts);

// REQUIRES: `contacts` has every founder, every member in the log, and the addresses of the exclusion.
Decision decide(const LocalState& local, const std::vector<Contact>& contacts);

}  // namespace recovery
