// Bounds the memory of long reads by bounding how many run at once. A read that finds no free slot waits. Clients take turns,
// and no client can hold all slots of a kind. Owner: core loop.
#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <memory>

#include "member/turns.h"
#include "net/lifetime.h"

namespace member {

// A counting semaphore that serves clients fairly, and each client's requests in order.
class SlotPool {
 public:
  // The slot is free again when the last copy is destroyed, which may be after the pool.
  using Slot = std::shared_ptr<const void>;

  // `turns` outlives the pool.
  SlotPool(Turns& turns, size_t slots_max, size_t client_slots_max)
      : turns_(turns), slots_max_(slots_max), client_slots_max_(client_slots_max) {}
  SlotPool(const SlotPool&) = delete;
  SlotPool& operator=(const SlotPool&) = delete;

  // Null: the client must wait.
  Slot try_take(ClientKey client);
  // `granted` runs once, in a later turn. It may get null instead of a slot once `wanted` returns false.
  void take(ClientKey client, std::function<bool()> wanted, std::function<void(Slot)> granted);

  // Whether a slot that `client` gave back would go to a request that waits.
  bool is_wanted_from(ClientKey client) const;
  size_t used() const { return used_; }
  size_t waiting() const { return queue_.size(); }

 private:
  // Requests that are no longer wanted are dropped whenever the queues have doubled, from this length on.
  static constexpr size_t kSweepFrom = 64;

  struct Request final : FairQueue::Item {
    ClientKey client;
    std::function<bool()> wanted;
    std::function<void(Slot)> granted;
  };
  struct SlotGuard;

  Slot occupy(ClientKey key);
  void release(ClientKey key);
  bool is_at_limit(ClientKey key) const;
  void grant();
  void complete(FairQueue::Item& item, Slot slot);
  void sweep();

  Turns& turns_;
  const size_t slots_max_, client_slots_max_;
  std::map<ClientKey, size_t> used_by_client_;  // none is 0
  FairQueue queue_;                             // the clients at their own limit are suspended
  size_t used_ = 0;
  size_t sweep_at_ = kSweepFrom;
  net::Lifetime lifetime_;  // last, because a request in the queue may hold a slot
};

// A read takes the slots that it needs in this order, so that reads cannot deadlock.
struct ReadSlots {
  static constexpr size_t kReadsMax = 4096, kClientReadsMax = 1024;
  static constexpr size_t kSortedResponsesMax = 16, kClientSortedResponsesMax = 4;
  static constexpr size_t kSortsMax = 3, kClientSortsMax = 2;
  static constexpr size_t kWholeValuesMax = 4, kClientWholeValuesMax = 2;

  explicit ReadSlots(Turns& turns)
      : reads(turns, kReadsMax, kClientReadsMax),
        sorted_responses(turns, kSortedResponsesMax, kClientSortedResponsesMax),
        sorts(turns, kSortsMax, kClientSortsMax),
        whole_values(turns, kWholeValuesMax, kClientWholeValuesMax) {}

  SlotPool reads;             // every long read, until it is measured: each runs on a fiber
  SlotPool sorted_responses;  // mvcc::SortSize::kLargeOutput, for as long as the order is kept
  SlotPool sorts;             // kLargeInput and kLargeOutput, until the pairs are sorted
  SlotPool whole_values;      // while REST collects a long value, which it needs whole to choose its encoding
  size_t open_responses = 0;  // that are being streamed; they need no slot
  size_t usage_scans = 0;     // in progress; they need no slot either
};

}  // namespace member
