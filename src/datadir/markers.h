// What is known about a data directory besides its log and its store: a few small files, which cluster/paths.h names. Blocking;
// every write is atomic and durable. A running member changes the verdicts on its store through verdict.h.
//
// Invariant: next-member-id is removed before Raft runs under that id. So a member that loses its log cannot come back with an
// id that may have voted.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/rng.h"
#include "cluster/paths.h"
#include "datadir/lineage.h"
#include "datadir/repair/past_repairs.h"
#include "discovery/bootstrap.h"
#include "io/disk.h"

namespace datadir {

using Addresses = std::vector<std::vector<std::string>>;  // the peer URLs of some members

// Only other members can show these, and they may be down at the next start. --force-new-cluster overrides all of them.
struct Exclusion {
  enum class Kind {
    kCopy,          // another member runs on the same data
    kRolledBack,    // the log lacks entries that it has acknowledged
    kRemoved,       // the cluster has removed the member; after a forced start, the removed ones could be a quorum again
    kOtherLineage,  // the member has given way to another history
  };
  Kind kind = Kind::kCopy;
  std::string reason;
  base::Index acknowledged;  // kRolledBack; 0 in a file of release 4
  // kOtherLineage: where that has answered; empty in a file of release 4. kRemoved: the member that has said so.
  Addresses addresses;

  friend bool operator==(const Exclusion&, const Exclusion&) = default;
};

// A text that makes no sense counts as kCopy.
Exclusion parse_exclusion(std::string_view text);

struct ReplacedClusters {
  std::string backup_url;
  std::vector<uint64_t> ids;
};

struct Marks {
  // They lie inside the store, so the rename that sets it aside also withdraws them.
  struct OfStore {
    std::optional<std::string> divergence;  // it differs from the majority and must be replaced; the cause, for the operator
    std::optional<std::string> dispute;     // it differs from another member's (member/integrity/divergence_monitor.h)
    bool is_copy = false;                   // it came from another member, so it is no independent witness
  };

  // The file names its member, because an operator may delete a log and leave the file.
  Lineage lineage_of(base::NodeId self) const { return self == lineage_member ? lineage : Lineage(); }

  base::Status error;  // an I/O error at a mark that decides whether the member may run; the others may then be wrong
  OfStore store;
  Lineage lineage;  // of the log
  base::NodeId lineage_member;
  std::optional<Exclusion> exclusion;               // why a log that looks sound must not run
  std::optional<discovery::Bootstrap> first_start;  // the founders, or the members of the joined cluster; for an empty log
  bool is_renamed = false;                          // a restored log has drawn its cluster id
  Addresses seen_addresses;                         // at which an empty member has seen a cluster
  // The clusters that the backup held when the member was restored. nullopt: unknown, or of another backup.
  std::optional<std::vector<uint64_t>> replaced_clusters;
  // They delay the next repair. If the last has left a store behind the log's snapshot, the log is read from before it.
  PastRepairs repairs;
};

class Markers {
 public:
  Markers(io::Disk& disk, std::string member_dir) : disk_(disk), paths_{std::move(member_dir)} {}

  // Whether `name`, in the data directory, is a marker or data that was set aside.
  static bool is_own_file(std::string_view name);

  // Reads each file once. `backup_url` is that of Marks::replaced_clusters.
  Marks read(const std::string& backup_url = "") const;

  // The random id under which a member without a usable log answers. Draws and saves one if there is none.
  base::Result<base::NodeId> next_member_id(base::Rng& rng) const;
  base::Status discard_next_member_id() const;

  base::Status set_seen_addresses(const Addresses& addresses) const;
  base::Status set_first_start(const discovery::Bootstrap& bootstrap) const;
  base::Status set_lineage(base::NodeId self, const Lineage& lineage) const;
  base::Status set_exclusion(const std::optional<Exclusion>& exclusion) const;
  base::Status set_renamed() const;
  base::Status set_replaced_clusters(const ReplacedClusters& replaced) const;

 private:
  // An empty text removes the file.
  base::Status write(const std::string& path, const std::string& text) const;

  io::Disk& disk_;
  const cluster::Paths paths_;
};

}  // namespace datadir
