// The identity of a cluster's history. Ids and tokens do not give one: a second founding or a restore with the same flags has
// the same ids. Members of Go etcd have no lineage, and nothing is concluded about them.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"
#include "base/status.h"
#include "storage/engine.h"

namespace datadir {

inline constexpr size_t kLineageChainMax = 16;

struct Lineage {
  // The same on all members that apply one log: the digest of a member's publication, which holds a random request id.
  uint64_t founding = 0;
  bool is_pending = false;  // a founder or a restored member that has not applied a publication yet
  uint64_t origin = 0;      // state_digest() of the store before that entry; 0: it was empty
  uint64_t source = 0;      // of a restore by this program: state_digest() before the revision was raised
  // The founding, and a random id for each forced start since.
  std::vector<uint64_t> chain;
  base::Index forced_after;  // the last entry that a forced start has taken over from the members that it removed; 0: unknown

  bool has_begun() const { return founding != 0; }
  bool is_known() const { return has_begun() || is_pending; }
  uint64_t id() const { return chain.empty() ? founding : chain.back(); }
  bool is_forced() const { return has_begun() && id() != founding; }
  bool is_restored() const { return origin != 0 || source != 0; }
  // Keeps the oldest id and the newest ones.
  void extend_chain(uint64_t next);
  friend bool operator==(const Lineage&, const Lineage&) = default;
};

// Members with these must not exchange log entries: one has data that the other's log does not account for.
bool are_in_conflict(const Lineage& a, const Lineage& b);
// A store of `own` holds nothing that one of `other` lacks, apart from entries of their common log.
bool may_be_replaced(const Lineage& own, const Lineage& other);

// For the file, a header or a report. Empty for an unknown lineage; a malformed text gives one.
std::string to_text(const Lineage& lineage);
Lineage parse_lineage(std::string_view text);
// For an operator.
std::string describe_lineage(const Lineage& lineage);

// Tells states apart by their revision and their newest row, which no compaction changes. 0 for an empty store. Blocking.
base::Result<uint64_t> state_digest(const storage::Engine& engine, int64_t revision);
uint64_t digest_of_entry(std::string_view bytes);

}  // namespace datadir
