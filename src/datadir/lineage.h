// The identity of a cluster's history. Ids and tokens do not give one: a second founding or a restore with the same flags has
// the same ids. Members of Go etcd and of earlier releases have no lineage, and nothing is concluded about them.
//
//   member/LINEAGE          this member's lineage; it belongs to the log
//   row `lineage` of meta   its chain, so that a snapshot names its parent; written only with --initial-cluster-state auto
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"
#include "base/status.h"
#include "io/disk.h"
#include "storage/engine.h"

namespace datadir {

inline constexpr std::string_view kLineageRow = "lineage";
inline constexpr std::string_view kLineageFile = "LINEAGE";
inline constexpr size_t kLineageChainMax = 16;

struct Lineage {
  // The same on all members that apply one log: a digest of its first publication of a member, which holds a random request id.
  uint64_t founding = 0;
  bool is_pending = false;  // a founder or a restored member that has not applied that entry yet
  uint64_t origin = 0;      // state_digest() of the store before that entry; 0: it was empty
  uint64_t source = 0;      // of a member that was restored alone: state_digest() before its revision was raised
  // One id for each founding, restore and forced start that led here, oldest first. A pending lineage has its parent's.
  // A restore over a related member's data also adds the last id of that member.
  std::vector<uint64_t> chain;

  bool has_begun() const { return founding != 0; }
  bool is_known() const { return has_begun() || is_pending; }
  // Keeps the oldest id and the newest ones.
  void extend_chain(uint64_t id);
  friend bool operator==(const Lineage&, const Lineage&) = default;
};

// --- what two lineages show. Pure. ---

// Members with these must not exchange Raft messages: one has data that the other's log does not account for.
bool are_in_conflict(const Lineage& a, const Lineage& b);
// A store of `own` holds nothing that one of `other` lacks, apart from entries of their common log.
bool may_be_replaced(const Lineage& own, const Lineage& other);
// Both go back to one founding, through restores. are_unrelated(): they are known not to.
bool are_related(const Lineage& a, const Lineage& b);
bool are_unrelated(const Lineage& a, const Lineage& b);
// `later` was restored or forced from `earlier`, or restored in its place, and `earlier` was not forced since.
bool descends_from(const Lineage& later, const Lineage& earlier);
// Each was restored alone, from the same state.
bool have_same_source(const Lineage& a, const Lineage& b);
// They come from one history or one snapshot, and neither descends from the other.
bool are_siblings(const Lineage& a, const Lineage& b);

// For the file, a header or a report. Empty for an unknown lineage; a malformed text gives one.
std::string to_text(const Lineage& lineage);
Lineage parse_lineage(std::string_view text);
// For an operator.
std::string describe_lineage(const Lineage& lineage);
std::string chain_text(const std::vector<uint64_t>& chain);
std::vector<uint64_t> parse_chain(std::string_view text);

// --- on the disk. Blocking. ---

// Tells states apart by their revision and their newest row, which no compaction changes. 0 for an empty store.
base::Result<uint64_t> state_digest(const storage::Engine& engine, int64_t revision);
uint64_t digest_of_entry(std::string_view bytes);

// The file names its member, because an operator may delete a log and leave the file.
std::string lineage_path(const std::string& member_dir);
std::string lineage_file_text(base::NodeId self, const Lineage& lineage);
// Unknown if there is no file, or if it is another member's than `self`. kNoNode matches any.
Lineage read_lineage(io::Disk& disk, const std::string& member_dir, base::NodeId self);

}  // namespace datadir
