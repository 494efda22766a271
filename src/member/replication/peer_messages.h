// Reorders the appends of a leader before Raft sees them. Pure.
#pragma once

#include <map>
#include <optional>
#include <vector>

#include "raft/types.h"

namespace member {

// Sorts the appends of one batch by term and index; other messages keep their positions. Raft rejects an append that arrives
// before its predecessor, and leaders of etcd 3.7.0 to 3.7.2 send the last one first.
void put_appends_in_order(std::vector<raft::Message>& messages);

// The same across batches: appends that wait for their predecessors, or for room in the log.
class EarlyAppends {
 public:
  static constexpr size_t kMax = 512;  // etcd's limit of appends in flight

  explicit EarlyAppends(size_t bytes_max) : bytes_max_(bytes_max) {}

  bool empty() const { return held_.empty(); }
  bool full() const { return held_.size() >= kMax || bytes_ >= bytes_max_; }
  void hold(raft::Message append);
  // The first append, if it fits a log that ends at `last`.
  std::optional<raft::Message> take(base::Index last);

 private:
  const size_t bytes_max_;
  std::multimap<base::Index, raft::Message> held_;  // by the index of the preceding entry
  size_t bytes_ = 0;                                // of their entries
};

}  // namespace member
