// One checksum per applied log entry, equal on all healthy members. DivergenceMonitor compares them. Owner: core loop.
//
// The checksum of an entry covers
//   - its effects: the status code, the branches that a transaction took, and each key that was written or deleted, with its
//     revisions and the revision that it replaced
//   - a summary of the state afterwards, so that a difference in state shows at every later entry too, also after a restart
//   - the member list
// It covers nothing that depends on flags (lease TTLs), timing (physical compaction) or earlier checksums. A member can
// therefore start at any index, and nothing is stored on disk or in the log.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <span>
#include <vector>

#include "base/ids.h"
#include "cluster/membership.h"
#include "mvcc/store.h"

namespace member {

// The checksums of consecutive entries.
struct ChecksumRun {
  base::Index first;
  std::vector<uint32_t> checksums;

  base::Index end() const { return first + checksums.size(); }
  uint32_t at(base::Index index) const { return checksums[index - first]; }
};

class AppliedChecksums final : public mvcc::Observer {
 public:
  // A megabyte, which is several seconds at the highest write rate.
  static constexpr size_t kEntriesMax = 256u << 10;
  // Of a longer key-value pair only the start, the end and the size are covered, which bounds the cost of a put.
  static constexpr size_t kPairHeadBytes = 512, kPairTailBytes = 32;

  void on_commit(int64_t main, std::span<const mvcc::Event> events) override;
  void on_compact(int64_t) override {}

  // Adds to the checksum of the entry that is being applied.
  void add(uint64_t number);
  // Completes it. If `index` does not follow the previous entry, as after a snapshot, the older checksums are dropped.
  void finish_entry(base::Index index, const std::map<base::NodeId, cluster::Member>& members);

  base::Index first() const { return first_; }
  base::Index end() const { return first_ + checksums_.size(); }  // one past the last entry
  // All that are kept from `from` on.
  ChecksumRun since(base::Index from) const;

 private:
  uint64_t current_ = 0;
  base::Index first_;
  std::deque<uint32_t> checksums_;
};

}  // namespace member
