// Where long responses that can only be built whole wait for memory (shared_response.h). Owner: the home loop.
//
// Once half of the room is used, the connections that hold the most wait (flow/room.h), so the others seldom have to. When all
// of it is used, connections take turns, and those that read quickly go first. Clients that do not read must not keep them
// waiting, so the responses of connections that have stalled are then aborted, the largest first. The room that this frees goes
// to the connection that came last, because those before it have probably stalled too.
#pragma once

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
  // Keeps room free until its last copy is destroyed.
  using Grant = std::shared_ptr<const void>;
  using Granted = std::function<void(Grant)>;

  // Serves all accounts of `budget`. Without a queue, nothing waits.
  ResponseQueue(base::Loop& loop, std::shared_ptr<MemoryBudget> budget);
  ~ResponseQueue();
  ResponseQueue(const ResponseQueue&) = delete;
  ResponseQueue& operator=(const ResponseQueue&) = delete;

  // Whether a long response may be built now, without a grant. `account` may be null.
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
    std::shared_ptr<const MemoryAccount> account;
    std::deque<Waiter> waiters;
    base::Instant since;  // when its first waiter became the first
    bool was_served = false;
  };
  using Lines = std::list<Line>;

  bool is_full() const { return budget_->shared_room().free() == 0; }
  bool is_within_share(const MemoryAccount& account) const;
  bool may_go(const Line& line) const;
  Lines::iterator choose();
  void poll();
  void schedule_poll();
  bool abort_stalled();
  Waiter pop(Lines::iterator line);

  base::Loop& loop_;
  const std::shared_ptr<MemoryBudget> budget_;
  Lines lines_;  // none is empty
  std::unordered_map<const MemoryAccount*, Lines::iterator> line_of_;
  bool is_polling_ = false;
  bool is_contended_ = false;  // a connection that is within its share waits
  net::Lifetime lifetime_;
};

}  // namespace rpc
