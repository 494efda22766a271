// The memory that clients may make a process hold, and each connection's part of it. The budget has fixed shares, so that one
// kind of use cannot take the memory of another:
//
//   requests    1/2   from a quarter of it on, windows shrink; from half of it on, connections whose requests wait are read
//                     slowly; beyond it, the connections that hold the most are refused
//   responses   1/4   see below
//   watches     1/4   beyond it, events are read from the store later
//
// A response gets its memory before it is made, in one of four ways:
//
//   whole     if MemoryAccount::has_response_room(), or if it is short
//   chunks    otherwise: one MemoryBudget::chunk_bytes() at a time, and only when the client can receive it
//   caches    what speeds up the next chunk is kept only if a CacheReservation covers it
//   shared    what can only be built whole, and has no room, is kept once for all its clients (shared_response.h)
//
// When half of the share is used, responses come in small chunks, so a client that does not read holds about one such chunk.
// Shared responses come on top of the shares. Only they ever wait for another connection (response_queue.h), or are aborted.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <list>
#include <memory>
#include <string_view>
#include <unordered_map>
#include <utility>

#include "base/clock.h"

namespace rpc {

inline constexpr size_t kMemoryBudgetDefaultMax = size_t{1} << 30;
// A connection that holds fewer request bytes is never slowed down or refused.
inline constexpr size_t kLightConnectionBytes = size_t{128} << 10;
inline constexpr size_t kChunkBytesMax = size_t{128} << 10, kChunkBytesMin = size_t{16} << 10;

class ResponseBlock;
class ResponseQueue;
class SharedResponse;

// The shared responses of a budget. Home loop only.
struct WholeResponses {
  std::unordered_map<std::string_view, std::weak_ptr<const ResponseBlock>> blocks;  // by content
  size_t block_bytes = 0, reserved_bytes = 0;
  std::list<SharedResponse*> responses;  // that hold blocks; the least recently read is first
  ResponseQueue* queue = nullptr;
};

// Any thread.
class MemoryBudget {
 public:
  // `limit_bytes` 0: kMemoryBudgetDefaultMax.
  // `response_share_max` lowers the share of responses, and with it the point from which shared responses wait.
  explicit MemoryBudget(size_t limit_bytes = 0, size_t response_share_max = SIZE_MAX);

  size_t limit_bytes() const { return limit_bytes_; }
  size_t request_bytes_max() const { return limit_bytes_ / 2; }
  size_t response_bytes_max() const { return response_bytes_max_; }
  size_t watch_bytes_max() const { return limit_bytes_ / 4; }
  // The part of the request share for messages that are larger than a stream's window.
  size_t reserved_bytes_max() const { return limit_bytes_ / 16; }
  // Shared responses wait while they take the first amount. Those that cannot wait abort others beyond the second.
  size_t whole_bytes_before_wait() const { return 2 * response_bytes_max_; }
  size_t whole_bytes_max() const { return limit_bytes_ / 4 * 3; }
  WholeResponses& whole() const { return whole_; }

  size_t request_bytes() const { return request_bytes_.load(std::memory_order_relaxed); }
  size_t response_bytes() const {
    return unsent_bytes_.load(std::memory_order_relaxed) + cached_bytes() + held_bytes_.load(std::memory_order_relaxed);
  }
  uint64_t refusals() const { return refusals_.load(std::memory_order_relaxed); }

  bool is_short_of_response_room() const { return unsent_bytes_.load(std::memory_order_relaxed) >= response_bytes_max() / 2; }
  size_t chunk_bytes() const { return is_short_of_response_room() ? kChunkBytesMin : kChunkBytesMax; }

 private:
  friend class CacheReservation;
  friend class HeldBytes;
  friend class MemoryAccount;
  size_t cached_bytes() const { return cached_bytes_.load(std::memory_order_relaxed); }

  const size_t limit_bytes_, response_bytes_max_;
  std::atomic<size_t> request_bytes_{0};
  std::atomic<size_t> unsent_bytes_{0}, cached_bytes_{0};  // of responses; half of the share each
  std::atomic<size_t> heavy_connections_{0};               // that hold more than kLightConnectionBytes of requests
  std::atomic<size_t> held_bytes_{0};
  std::atomic<uint64_t> refusals_{0};
  mutable WholeResponses whole_;
};

// Memory that a response keeps between two chunks.
class CacheReservation {
 public:
  explicit CacheReservation(std::shared_ptr<MemoryBudget> budget) : budget_(std::move(budget)) {}
  ~CacheReservation() { (void)resize(0); }
  CacheReservation(const CacheReservation&) = delete;
  CacheReservation& operator=(const CacheReservation&) = delete;

  // False: the caches are too large, so the caller should release what it can. The bytes are counted all the same.
  bool resize(size_t bytes);

 private:
  const std::shared_ptr<MemoryBudget> budget_;
  size_t bytes_ = 0;
};

// Memory of a response that has a bound of its own and cannot be released. It is reported, but slows no other response down.
class HeldBytes {
 public:
  explicit HeldBytes(std::shared_ptr<MemoryBudget> budget) : budget_(std::move(budget)) {}
  ~HeldBytes() { resize(0); }
  HeldBytes(const HeldBytes&) = delete;
  HeldBytes& operator=(const HeldBytes&) = delete;

  void resize(size_t bytes) { budget_->held_bytes_.fetch_add(bytes - std::exchange(bytes_, bytes), std::memory_order_relaxed); }

 private:
  const std::shared_ptr<MemoryBudget> budget_;
  size_t bytes_ = 0;
};

// What one connection holds. Requests are counted on the connection's loop, responses on any thread.
class MemoryAccount : public std::enable_shared_from_this<MemoryAccount> {
 public:
  explicit MemoryAccount(std::shared_ptr<MemoryBudget> budget) : budget_(std::move(budget)) {}
  ~MemoryAccount();
  MemoryAccount(const MemoryAccount&) = delete;
  MemoryAccount& operator=(const MemoryAccount&) = delete;

  const MemoryBudget& budget() const { return *budget_; }

  // Counts `bytes` of a request in place of `held`, and updates `held`. False: the request has grown and must be refused. Its
  // bytes are counted all the same.
  bool hold_request(size_t bytes, size_t& held);
  void release_request(size_t& held) { (void)hold_request(0, held); }
  // The same for a response that has not been sent.
  void hold_response(size_t bytes, size_t& held) const;

  // Whether a response may be made whole.
  bool has_response_room() const {
    return !budget_->is_short_of_response_room() && response_bytes() < budget_->response_bytes_max() / 8;
  }
  // Whether the client has to read before it gets another response that cannot be made in chunks.
  bool has_response_backlog() const { return backlog_bytes() > budget_->response_bytes_max() / 8; }
  bool has_few_responses() const { return response_bytes() + backlog_bytes() <= kLightConnectionBytes; }
  // Whether connections should be slowed down now, so that none has to be refused later: first by their streams' windows, then
  // by pausing their reads.
  bool should_throttle_requests() const { return budget_->request_bytes() > budget_->request_bytes_max() / 4; }
  bool should_pause_requests() const { return budget_->request_bytes() > budget_->request_bytes_max() / 2; }

 private:
  friend class SharedResponse;
  size_t backlog_bytes() const { return backlog_bytes_.load(std::memory_order_relaxed); }
  size_t response_bytes() const { return response_bytes_.load(std::memory_order_relaxed); }

  const std::shared_ptr<MemoryBudget> budget_;
  size_t request_bytes_ = 0;
  mutable std::atomic<size_t> response_bytes_{0};
  mutable std::atomic<size_t> backlog_bytes_{0};  // of the blocks that its unread SharedResponses added
  mutable base::Instant read_at_{};               // when the client last took a block of one; home loop only
};

}  // namespace rpc
