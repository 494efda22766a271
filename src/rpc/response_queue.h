// Where long responses that can only be built whole wait for memory (shared_response.h). Connections take turns.
// Owner: the home loop.
//
// Clients that do not read must not keep the others waiting. So while a response waits, those of connections that have read
// nothing for kStallTime are aborted, the largest first. The room that this frees goes to the connection that came last,
// because those before it have probably stalled too.
#pragma once

#include <chrono>
#include <cstddef>
#include <deque>
#include <functional>
#include <list>
#include <memory>
#include <string_view>
#include <unordered_map>

#include "base/loop.h"
#include "net/lifetime.h"
#include "rpc/memory_budget.h"

namespace rpc {

class ResponseQueue {
 public:
  static constexpr base::Duration kStallTime = std::chrono::seconds(3);

  // Keeps room free until its last copy is destroyed.
  using Reservation = std::shared_ptr<const void>;
  using Granted = std::function<void(Reservation)>;

  // Serves all accounts of `budget`. Without a queue, nothing waits.
  ResponseQueue(base::Loop& loop, std::shared_ptr<MemoryBudget> budget);
  ~ResponseQueue();
  ResponseQueue(const ResponseQueue&) = delete;
  ResponseQueue& operator=(const ResponseQueue&) = delete;

  // Whether a long response may be built now, without a reservation. `account` may be null.
  static bool has_room(const MemoryAccount* account);
  // Whether this response may be sent now. One that is short, or that other clients are being sent, always may.
  static bool has_room_for(const MemoryAccount* account, std::string_view response);
  // `granted` runs once, in a later turn: with null if `wanted` has returned false or the queue has stopped.
  // REQUIRES: !has_room(&account).
  static void wait(const MemoryAccount& account, size_t bytes, std::function<bool()> wanted, Granted granted);

  // Lets all responses go on, now and later.
  void stop();
  base::Instant now() const { return loop_.clock().now(); }

 private:
  struct Waiter {
    size_t bytes;
    std::function<bool()> wanted;
    Granted granted;
  };
  struct Line {
    const MemoryAccount* account = nullptr;  // only identifies the connection
    std::deque<Waiter> waiters;
    bool was_served = false;
  };
  using Lines = std::list<Line>;

  bool is_full() const;
  void poll();
  void schedule_poll();
  bool abort_stalled();
  Waiter pop(Lines::iterator line);
  Reservation reserve(size_t bytes) const;

  base::Loop& loop_;
  const std::shared_ptr<MemoryBudget> budget_;
  Lines lines_;  // none is empty
  std::unordered_map<const MemoryAccount*, Lines::iterator> line_of_;
  bool is_polling_ = false;
  net::Lifetime lifetime_;
};

}  // namespace rpc
