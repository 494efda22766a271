// What a member with --initial-cluster-state auto does next: a pure function of its own state and of one round of answers.
// README.md here explains why the rules give at most one cluster.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "datadir/auto_start/protocol.h"

namespace datadir::auto_start {

enum class VolumeState {
  kEmpty,       // has never held data
  kLog,         // has a sound log
  kDamaged,     // has held data, but its log is lost or damaged
  kRemoved,     // has a sound log of a member that the cluster has removed
  kSuperseded,  // has a sound log, but the cluster was restored or forced without it
};

// A cluster whose backup is at --backup-url.
struct BackedUpCluster {
  uint64_t id = 0;
  // False if it was founded empty, or shares no peer URL with --initial-cluster, like a drill.
  bool may_be_restored_here = true;
  uint64_t incarnation = 0;  // the last id in the chain of its lineage; 0: unknown
};
using BackupListing = base::Result<std::vector<BackedUpCluster>>;

struct LocalState {
  std::string name;
  std::vector<std::string> peer_urls;  // as advertised
  std::vector<std::string> listen_peer_urls;
  net::UrlsMap founders;  // --initial-cluster
  std::string token_digest;
  bool rejoins_after_removal = true;  // --rejoin-after-removal

  VolumeState volume = VolumeState::kEmpty;
  base::NodeId id;          // kLog: from the log; otherwise an id that has never been used in Raft
  uint64_t cluster_id = 0;  // kLog and kRemoved
  bool log_is_empty = false;
  base::Term term;                            // kLog: the highest in the log
  base::Term last_term;                       // kLog: of the last entry
  base::Index last_index;                     // kLog
  std::vector<cluster::Member> peers;         // the other members that the log names
  std::vector<std::string> known_peer_urls;   // kLog: this member's, as the log has or had them; empty if unknown
  std::vector<base::NodeId> restored_voters;  // kLog: set while the log has no entry since its restore
  bool is_restored_alone = false;             // kLog: as a cluster of one, and the log has no entry since
  Lineage lineage;
  bool is_forced = false;  // --force-new-cluster is set, and there is a log, sound or not
  std::string damage;      // kDamaged, kRemoved and kSuperseded: what is wrong

  bool has_listened = false;  // for long enough that the members of an existing cluster would have connected
  // nullopt: not read yet. Empty if there is no backup URL.
  std::optional<BackupListing> backup;
  std::optional<std::vector<uint64_t>> replaced_clusters;  // replaced_clusters.h; nullopt: unknown
};

// A founder, including this member, or another address that belongs to a cluster.
struct Contact {
  std::string founder_name;  // empty: not a founder
  std::vector<std::string> urls;
  base::Result<Report> answer = base::Status(base::Code::kUnavailable, "not asked yet");
  std::optional<Report> last_report = std::nullopt;  // its latest answer, which may be an earlier round's
};

struct Decision {
  enum class Action {
    kWait,
    kRun,          // start on the existing log; `reason`, if any, is a warning
    kRunFirst,     // the same, as one of the first of a restored cluster: at the term of a new incarnation
    kRename,       // give the restored log the id `cluster_id`
    kBootstrap,    // set old data aside, create a log for `bootstrap`, and start
    kRequestJoin,  // send a JoinRequest for `cluster_id` to `urls`
    kExclude,      // the log must never run again: record `volume` and `reason`, and go on under a new id
    kNewId,        // the saved id has been used: go on under another
    kReadBackup,   // fill in LocalState::backup and decide again
    kFail,         // exit with `reason`
  };
  Action action = Action::kWait;
  std::string reason, remedy;
  Bootstrap bootstrap;
  uint64_t cluster_id = 0;  // kWait: the cluster that this member agrees to found, or lets start first; 0: none
  std::vector<std::string> urls;
  VolumeState volume = VolumeState::kEmpty;
};

// In the data directory of an empty member: the addresses at which it has seen a cluster, one member per line.
inline constexpr std::string_view kSeenClusterFile = "seen-cluster";

// What an operator can do about a cluster that has lost its quorum.
inline constexpr std::string_view kQuorumRemedy =
    "if the missing members run, they cannot be reached or they refuse this member: see their logs, and force nothing; "
    "otherwise start them with their data; if their data is lost for good, restart one member that has its data once with "
    "--force-new-cluster, which may lose the latest writes, or restore a backup; the others then join by themselves";

inline constexpr std::string_view kSiblingRemedy =
    "decide which of the two clusters to keep; stop the members of the other one, and move their data directories away";

// Why this log must not run again, if `contact` is at the address of one of its members and belongs to a later incarnation of
// the cluster. Uses only the id, name, peer URLs, cluster id, term, token, lineage and peers of `local`.
std::optional<std::string> find_later_incarnation(const LocalState& local, const Contact& contact);
// The same for an incarnation that may be the later or the earlier one.
std::optional<std::string> find_sibling(const LocalState& local, const Contact& contact);
// The same for a sibling, or for an earlier or later incarnation that takes writes.
std::optional<std::string> find_serving_relative(const LocalState& local, const Contact& contact);

// The cluster id that a member which was restored with others should take instead of its own. Uses only the id, cluster id,
// token, last index and restored voters of `local`. `runs`: this member runs.
std::optional<uint64_t> find_restored_cluster(const LocalState& local, bool runs, const std::vector<Contact>& contacts);

// It waits to start as a restored cluster of one.
bool is_restored_alone(const Report& report);

// REQUIRES: `contacts` has every founder.
Decision decide(const LocalState& local, const std::vector<Contact>& contacts);

}  // namespace datadir::auto_start
