// A bounded FIFO of proposals that no leader can take now, because there is none, it is unreachable, its log is full, or it is
// transferring the leadership. It holds this member's own proposals and forwarded ones. Owner: core loop.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <unordered_set>
#include <utility>

namespace member {

// Proposals beyond this number, or beyond the bound in bytes, are dropped, and their clients time out.
inline constexpr size_t kHeldProposalsMax = 10'000;

class HeldProposals {
 public:
  struct Held {
    size_t bytes;
    std::function<bool()> awaited;  // false: it has timed out or its client has disconnected
    std::function<bool()> propose;  // false: no leader can take it yet
    uint64_t id = 0;                // of this member's request; 0: a forwarded proposal
  };

  explicit HeldProposals(size_t bytes_max) : bytes_max_(bytes_max) {}

  bool empty() const { return held_.empty(); }
  void add(Held held) {
    if (held_.size() >= kHeldProposalsMax || bytes_ + held.bytes > bytes_max_) return;
    bytes_ += held.bytes;
    held_.push_back(std::move(held));
  }
  // Drops the proposals at the front that are no longer awaited.
  void drop_expired() {
    while (!held_.empty() && !held_.front().awaited()) drop_first();
  }
  std::unordered_set<uint64_t> ids() const {
    std::unordered_set<uint64_t> out;
    for (const Held& held : held_) out.insert(held.id);
    return out;
  }
  // Proposes in order, up to the first that is refused.
  void release() {
    for (drop_expired(); !held_.empty() && held_.front().propose(); drop_expired()) drop_first();
  }

 private:
  void drop_first() {
    bytes_ -= held_.front().bytes;
    held_.pop_front();
  }

  const size_t bytes_max_;
  std::deque<Held> held_;
  size_t bytes_ = 0;
};

}  // namespace member
