// The proposals of clients that enter Raft together. Each batch costs the cluster a message, a response and a WAL sync for each
// member, whatever its size, so a busy member first reads all requests that are ready. Nothing waits for requests that have not
// arrived: the batch ends with the first turn of the loop that adds none. Owner: core loop.
//
//   turn   1: put put put    2: put put    3: -           one batch of five
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/clock.h"

namespace member {

// Under a steady stream of requests, a batch ends after this time or size.
inline constexpr base::Duration kBatchTimeMax = std::chrono::milliseconds(1);
inline constexpr size_t kBatchBytesMax = 256u << 10;

class ProposalBatch {
 public:
  struct Proposal {
    uint64_t id;  // of the request in `data`
    std::shared_ptr<const std::string> data;
    std::function<bool()> awaited;  // false: it has timed out or its client has disconnected
  };

  explicit ProposalBatch(const base::Clock& clock) : clock_(clock) {}

  const std::vector<Proposal>& proposals() const { return proposals_; }
  bool full() const { return bytes_ >= kBatchBytesMax; }
  void add(Proposal proposal) {
    if (proposals_.empty()) began_ = clock_.now();
    bytes_ += proposal.data->size();
    proposals_.push_back(std::move(proposal));
    has_grown_ = true;
  }
  // Call once per turn. Whether the batch should wait for another one.
  bool keeps_growing() { return std::exchange(has_grown_, false) && !full() && clock_.now() - began_ < kBatchTimeMax; }
  std::vector<Proposal> take() {
    bytes_ = 0;
    has_grown_ = false;
    return std::exchange(proposals_, {});
  }

 private:
  const base::Clock& clock_;
  std::vector<Proposal> proposals_;
  size_t bytes_ = 0;
  base::Instant began_{};
  bool has_grown_ = false;
};

}  // namespace member
