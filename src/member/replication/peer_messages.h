// Raft's messages and those of the transport: the same fields, entries shared. Each knows nothing of the other. Pure.
#pragma once

#include <map>
#include <optional>
#include <vector>

#include "raft/types.h"
#include "wire/raft_message.h"

namespace member {

wire::RaftMessage to_wire(raft::Message&& message);
// nullopt: a message of a type that never crosses the network, of a sender that is no member, with an entry of unknown type, or
// with a term or index that no log reaches (over 2^62: counting on from there would end at 0).
std::optional<raft::Message> from_wire(wire::RaftMessage&& message);

// Appends of one batch by term and index, in the places where appends were. Raft takes messages in any order, but refuses an
// append whose predecessor comes after it, and leaders of etcd 3.7.0 to 3.7.2 send the last one first.
void put_appends_in_order(std::vector<wire::RaftMessage>& messages);

// The same over several batches: appends that wait for those they build on.
class EarlyAppends {
 public:
  static constexpr size_t kMax = 512;  // what leaders of etcd have under way
  static constexpr size_t kBytesMax = 16u << 20;

  bool empty() const { return held_.empty(); }
  bool full() const { return held_.size() >= kMax || bytes_ >= kBytesMax; }
  void hold(raft::Message append);
  // The first of them, if it fits a log that ends with `last`.
  std::optional<raft::Message> take(base::Index last);

 private:
  std::multimap<base::Index, raft::Message> held_;  // by the entry they build on
  size_t bytes_ = 0;                                // of their entries
};

}  // namespace member
