// Proposals that nobody can take just now, because there is no leader, no connection to it, or it hands over: this member's
// own, and those of other members who took it for the leader. In order and bounded. Owner: core loop.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <unordered_set>
#include <utility>

namespace member {

// What comes on top is lost, and times out at its client.
inline constexpr size_t kHeldProposalsMax = 10'000;
inline constexpr size_t kHeldBytesMax = 64u << 20;

class HeldProposals {
 public:
  struct Held {
    size_t bytes;
    std::function<bool()> awaited;  // false: its time is over, or its client gone
    std::function<bool()> propose;  // false: still nobody takes it
    uint64_t id = 0;                // of this member's request; 0: another member's
  };

  bool empty() const { return held_.empty(); }
  void add(Held held) {
    if (held_.size() >= kHeldProposalsMax || bytes_ + held.bytes > kHeldBytesMax) return;
    bytes_ += held.bytes;
    held_.push_back(std::move(held));
  }
  // Makes room: those in front that nobody waits for any more.
  void drop_late() {
    while (!held_.empty() && !held_.front().awaited()) drop_first();
  }
  std::unordered_set<uint64_t> ids() const {
    std::unordered_set<uint64_t> out;
    for (const Held& held : held_) out.insert(held.id);
    return out;
  }
  // Proposes in order, up to the first that nobody takes.
  void release() {
    for (drop_late(); !held_.empty() && held_.front().propose(); drop_late()) drop_first();
  }

 private:
  void drop_first() {
    bytes_ -= held_.front().bytes;
    held_.pop_front();
  }

  std::deque<Held> held_;
  size_t bytes_ = 0;
};

}  // namespace member
