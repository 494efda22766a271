// What is known about a data directory besides its log and its store: a few small files. Blocking; every write is atomic and
// durable. Verdicts on the store lie inside it (verdict.h).
//
//   next-member-id            the random id under which a member without a usable log answers
//   seen-cluster              the addresses at which an empty member has seen a cluster
//   member/first-start.json   the founders, or the members of the joined cluster; read while the log is empty
//   member/LINEAGE            the identity of the log's history (lineage.h)
//   member/EXCLUDED           why a log that looks sound must not run
//   member/RENAMED            a restored log has drawn its cluster id
//   member/REPLACES           the clusters that the backup held when the member was restored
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
#include "datadir/lineage.h"
#include "discovery/bootstrap.h"
#include "io/disk.h"

namespace datadir {

inline constexpr std::string_view kFirstStartFile = "first-start.json";
inline constexpr std::string_view kSeenClusterFile = "seen-cluster";
inline constexpr std::string_view kExclusionFile = "EXCLUDED";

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

class Markers {
 public:
  Markers(io::Disk& disk, std::string member_dir) : disk_(disk), member_dir_(std::move(member_dir)) {}

  // Whether `name`, in the data directory, is a marker or data that was set aside.
  static bool is_own_file(std::string_view name);

  // Draws and saves an id if there is none.
  base::Result<base::NodeId> next_member_id(base::Rng& rng) const;
  base::Status discard_next_member_id() const;

  Addresses seen_addresses() const;
  base::Status set_seen_addresses(const Addresses& addresses) const;

  base::Result<discovery::Bootstrap> first_start() const;
  base::Status set_first_start(const discovery::Bootstrap& bootstrap) const;

  // The file names its member, because an operator may delete a log and leave the file. kNoNode matches any.
  Lineage lineage(base::NodeId self) const;
  // The same, but an I/O error is not taken for an unknown lineage.
  base::Result<Lineage> read_lineage(base::NodeId self) const;
  base::Status set_lineage(base::NodeId self, const Lineage& lineage) const;

  std::optional<Exclusion> exclusion() const;
  base::Status set_exclusion(const std::optional<Exclusion>& exclusion) const;

  // An I/O error at a marker or at a verdict in the store; otherwise ok. Their readers cannot tell one from a file that makes
  // no sense, so a start calls this before and after them, and fails instead of acting on what it has not seen.
  base::Status check_readable() const;

  bool is_renamed() const;
  base::Status set_renamed() const;

  // nullopt if the file is missing, is damaged, or is about another backup.
  std::optional<std::vector<uint64_t>> replaced_clusters(const std::string& backup_url) const;
  base::Status set_replaced_clusters(const ReplacedClusters& replaced) const;

 private:
  std::string in_member(std::string_view name) const { return io::join(member_dir_, name); }
  std::string beside_member(std::string_view name) const { return io::join(io::parent(member_dir_), name); }
  std::vector<std::string> read_words(const std::string& path) const;
  // An empty text removes the file.
  base::Status write(const std::string& path, const std::string& text) const;

  io::Disk& disk_;
  const std::string member_dir_;
};

}  // namespace datadir
