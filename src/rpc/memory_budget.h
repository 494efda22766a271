// The one pool of memory that clients may make a process hold. All of it is counted by Reservations, as bytes arrive or are
// produced. The functions of MemoryBudget say how much room each use has now; man/isolation.md has the resulting bound.
//
//   requests    up to 1/2 of the budget, at least 1/4    a connection without room is read later (flow/inflow.h)
//   outbound    up to 5/8, and 7/8 with the requests
//     unsent    1/8                                      beyond it, responses come in small chunks as the client reads
//     caches    1/8                                      beyond it, what speeds up the next chunk is dropped
//     watches   1/4                                      beyond it, events are read from the store later
//     shared    1/2                                      responses that are built whole wait (response_queue.h)
//
// The last eighth is for what cannot wait: small requests and events, and responses that have been built already.
#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <list>
#include <memory>
#include <string_view>
#include <unordered_map>
#include <utility>

#include "base/clock.h"
#include "rpc/flow/room.h"

namespace rpc {

inline constexpr size_t kMemoryBudgetDefaultMax = size_t{1} << 30;
// A connection may always hold this many bytes of requests.
inline constexpr size_t kGuaranteedBytes = size_t{32} << 10;
inline constexpr size_t kChunkBytesMax = size_t{128} << 10, kChunkBytesMin = size_t{16} << 10;
// A client that has moved no byte for this long has stalled. It is aborted only if another waits for its memory.
inline constexpr base::Duration kStallTime = std::chrono::seconds(5);

class ResponseBlock;
class ResponseQueue;
class SharedResponse;

enum class Use : uint8_t {
  kRequest,
  kUnsent,    // responses and chunks on their way to a socket
  kCache,     // what a response keeps between two chunks
  kWatch,     // queued events
  kShared,    // blocks of SharedResponses
  kPromised,  // for a shared response that is about to be built
  kBuffer,    // of a response that has a bound of its own
};
inline constexpr size_t kUses = 7;

// Bytes by use. Any thread.
class Ledger {
 public:
  size_t bytes(Use use) const { return bytes_[static_cast<size_t>(use)].load(std::memory_order_relaxed); }

 private:
  friend class Reservation;
  // `change` is modulo 2^64.
  void add(Use use, size_t change) const { bytes_[static_cast<size_t>(use)].fetch_add(change, std::memory_order_relaxed); }
  mutable std::array<std::atomic<size_t>, kUses> bytes_{};
};

// The shared responses of a budget. Home loop only.
struct WholeResponses {
  std::unordered_map<std::string_view, std::weak_ptr<const ResponseBlock>> blocks;  // by content
  std::list<SharedResponse*> responses;  // that hold blocks; the least recently read is first
  ResponseQueue* queue = nullptr;
};

// Any thread.
class MemoryBudget : public Ledger {
 public:
  // `limit_bytes` 0: kMemoryBudgetDefaultMax. `response_share_max` lowers response_bytes_max().
  explicit MemoryBudget(size_t limit_bytes = 0, size_t response_share_max = SIZE_MAX);

  size_t limit_bytes() const { return limit_bytes_; }
  // For unsent responses and caches together. Shared responses may take twice as much.
  size_t response_bytes_max() const { return response_bytes_max_; }
  size_t request_bytes() const { return bytes(Use::kRequest); }
  size_t response_bytes() const { return bytes(Use::kUnsent) + bytes(Use::kCache) + bytes(Use::kShared) + bytes(Use::kBuffer); }

  // What requests take without asking. The reserve comes on top of it, and is lent to finish those that have begun.
  Room request_room() const;
  size_t request_reserve_bytes() const { return limit_bytes_ / 8; }
  Room watch_room() const;
  Room shared_room() const;
  // Beyond this, a shared response that could not wait aborts others.
  size_t shared_bytes_max() const;
  // Whether a response may keep the `held` bytes of cache that it has reserved.
  bool may_keep_cache(size_t held) const;
  bool is_short_of_response_room() const {
    return outbound_bytes() >= response_bytes_max_ / 2 &&
           (bytes(Use::kUnsent) >= response_bytes_max_ / 2 || outbound_room().free() == 0);
  }
  size_t chunk_bytes() const { return is_short_of_response_room() ? kChunkBytesMin : kChunkBytesMax; }

  WholeResponses& whole() const { return whole_; }
  // When a connection of any loop last found that it had waited long for request memory.
  std::atomic<base::Instant>& starved_at() const { return starved_at_; }
  // Connections that were closed to free the memory of their requests.
  uint64_t refusals() const { return refusals_.load(std::memory_order_relaxed); }
  void count_refusal() const { refusals_.fetch_add(1, std::memory_order_relaxed); }

 private:
  friend class Reservation;
  size_t outbound_bytes() const { return outbound_bytes_.load(std::memory_order_relaxed); }
  Room outbound_room() const;

  const size_t limit_bytes_, response_bytes_max_;
  mutable std::atomic<size_t> outbound_bytes_{0};  // of all uses but requests
  mutable std::atomic<uint64_t> refusals_{0};
  mutable std::atomic<base::Instant> starved_at_{base::Instant::min()};
  mutable WholeResponses whole_;
};

// What one connection holds. Any thread.
class MemoryAccount : public Ledger, public std::enable_shared_from_this<MemoryAccount> {
 public:
  explicit MemoryAccount(std::shared_ptr<MemoryBudget> budget) : budget_(std::move(budget)) {}

  const MemoryBudget& budget() const { return *budget_; }
  // Whether a response may be made whole.
  bool has_response_room() const {
    return !budget_->is_short_of_response_room() && bytes(Use::kUnsent) < budget_->response_bytes_max() / 8;
  }
  // Whether the client has to read before it gets another response that cannot be made in chunks.
  bool has_response_backlog() const {
    return backlog_bytes_.load(std::memory_order_relaxed) > budget_->response_bytes_max() / 8;
  }
  // Of its shared responses, whether or not other connections have the same blocks.
  size_t unread_bytes() const { return unread_bytes_.load(std::memory_order_relaxed); }

  // When the client was last seen to take bytes of a long response, or of a socket that had many queued.
  base::Instant read_at() const { return read_at_.load(std::memory_order_relaxed); }
  void note_read(base::Instant now) const { read_at_.store(now, std::memory_order_relaxed); }
  // How long it took to read its last shared response. Home loop only.
  base::Duration read_time() const { return read_time_; }

 private:
  friend class SharedResponse;

  const std::shared_ptr<MemoryBudget> budget_;
  mutable std::atomic<size_t> backlog_bytes_{0};  // of the blocks that its unread SharedResponses added
  mutable std::atomic<size_t> unread_bytes_{0};
  mutable std::atomic<base::Instant> read_at_{base::Instant{}};
  mutable base::Duration read_time_{};
};

// Counts bytes in a budget, and in a connection's account if it has one, until it is destroyed. It never fails: its holder asks
// for room first.
class Reservation {
 public:
  Reservation(std::shared_ptr<const MemoryBudget> budget, Use use)
      : budget_(budget.get()), use_(use), owner_(std::move(budget)) {}
  // `account` null: nothing is counted.
  Reservation(std::shared_ptr<const MemoryAccount> account, Use use) : use_(use), owner_(account) {
    if (account != nullptr) bind(*account);
  }
  // For pooled objects, which bind() it for each use.
  explicit Reservation(Use use) : use_(use) {}
  ~Reservation() { resize(0); }
  Reservation(const Reservation&) = delete;
  Reservation& operator=(const Reservation&) = delete;

  // REQUIRES: it is empty, and is empty again before `account` is destroyed.
  void bind(const MemoryAccount& account) {
    account_ = &account;
    budget_ = &account.budget();
  }
  size_t bytes() const { return bytes_; }
  void resize(size_t bytes) {
    if (bytes == bytes_ || budget_ == nullptr) return;
    const size_t change = bytes - std::exchange(bytes_, bytes);
    budget_->add(use_, change);
    if (account_ != nullptr) account_->add(use_, change);
    if (use_ != Use::kRequest) budget_->outbound_bytes_.fetch_add(change, std::memory_order_relaxed);
  }

 private:
  const MemoryBudget* budget_ = nullptr;
  const MemoryAccount* account_ = nullptr;
  size_t bytes_ = 0;
  const Use use_;
  const std::shared_ptr<const void> owner_;  // keeps the budget or account alive; null with bind()
};

}  // namespace rpc
