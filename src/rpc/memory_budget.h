// The memory that clients may make a process hold, and each connection's part of it. The budget has fixed shares, so that one
// kind of use cannot take the memory of another:
//
//   requests    1/2   from a quarter of it on, connections whose requests wait are read slowly; beyond it, the connections that
//                     hold the most are refused
//   responses   1/4   beyond it, a connection with unread responses gets no further request started
//   watches     1/4   beyond it, events are read from the store later
//
// A light connection is never slowed or refused, so the shares can be exceeded by that much per connection.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <utility>

namespace rpc {

inline constexpr size_t kMemoryBudgetDefaultMax = size_t{1} << 30;
inline constexpr size_t kMemoryBudgetMin = size_t{64} << 20;
inline constexpr size_t kLightConnectionBytes = size_t{128} << 10;

// The budget for a process that may use `memory_bytes`.
size_t default_memory_budget(uint64_t memory_bytes);

// Any thread.
class MemoryBudget {
 public:
  // `limit_bytes` 0: kMemoryBudgetDefaultMax. Other values below kMemoryBudgetMin are raised to it.
  explicit MemoryBudget(size_t limit_bytes = 0);

  size_t limit_bytes() const { return limit_bytes_; }
  size_t request_bytes_max() const { return limit_bytes_ / 2; }
  size_t response_bytes_max() const { return limit_bytes_ / 4; }
  size_t watch_bytes_max() const { return limit_bytes_ / 4; }
  // The part of the request share for messages that are larger than a stream's window.
  size_t reserved_bytes_max() const { return limit_bytes_ / 16; }

  size_t request_bytes() const { return request_bytes_.load(std::memory_order_relaxed); }
  size_t response_bytes() const { return response_bytes_.load(std::memory_order_relaxed); }
  uint64_t refusals() const { return refusals_.load(std::memory_order_relaxed); }

 private:
  friend class MemoryAccount;
  const size_t limit_bytes_;
  std::atomic<size_t> request_bytes_{0}, response_bytes_{0};
  std::atomic<size_t> heavy_connections_{0};  // that hold more than kLightConnectionBytes of requests
  std::atomic<uint64_t> refusals_{0};
};

// What one connection holds. Owner: the connection's loop, except for has_response_backlog().
class MemoryAccount {
 public:
  explicit MemoryAccount(std::shared_ptr<MemoryBudget> budget) : budget_(std::move(budget)) {}
  ~MemoryAccount();
  MemoryAccount(const MemoryAccount&) = delete;
  MemoryAccount& operator=(const MemoryAccount&) = delete;

  // Counts `bytes` of a request in place of `held`, and updates `held`. False: the request has grown and must be refused. Its
  // bytes are counted all the same.
  bool hold_request(size_t bytes, size_t& held);
  void release_request(size_t& held) { (void)hold_request(0, held); }
  // The same for a response that has not been sent.
  void hold_response(size_t bytes, size_t& held);

  // Whether the client has to read its responses before more are made for it. Any thread.
  bool has_response_backlog() const {
    return !has_few_responses() && budget_->response_bytes() >= budget_->response_bytes_max();
  }
  bool has_few_responses() const { return response_bytes_.load(std::memory_order_relaxed) <= kLightConnectionBytes; }
  // Whether connections should be slowed down now, so that none has to be refused later.
  bool should_throttle_requests() const { return budget_->request_bytes() > budget_->request_bytes_max() / 4; }

 private:
  const std::shared_ptr<MemoryBudget> budget_;
  size_t request_bytes_ = 0;
  std::atomic<size_t> response_bytes_{0};
};

}  // namespace rpc
