// The one way for request bytes to enter, whatever the protocol: a connection asks its Inflow before each read. What it may not
// read stays in the kernel and at the client. In this order, it reads
//
//   1. its guaranteed share,
//   2. whatever the budget's request_room() has for it (room.h),
//   3. what it can borrow to finish the requests that have begun (request_arbiter.h).
//
// A connection is closed only if it has stalled while another starves, or if it ignores flow control. Only the time in which it
// waits for its client counts towards a stall. Owner: one net loop.
#pragma once

#include <cstddef>
#include <list>
#include <optional>

#include "base/clock.h"
#include "net/timer_queue.h"
#include "rpc/flow/request_arbiter.h"
#include "rpc/memory_budget.h"

namespace rpc {

class Connection;
class Inflow;

// Lets the connections of one loop go on when there is memory again.
class InflowScheduler {
 public:
  // `loops`: how many share the budget's reserve.
  InflowScheduler(net::TimerQueue& timers, const MemoryBudget& budget, size_t loops);
  ~InflowScheduler() { timers_.disarm(timer_); }
  InflowScheduler(const InflowScheduler&) = delete;
  InflowScheduler& operator=(const InflowScheduler&) = delete;

 private:
  friend class Inflow;
  void schedule(base::Duration delay);
  void run();
  void close_stalled(base::Instant now);

  net::TimerQueue& timers_;
  const MemoryBudget& budget_;
  RequestArbiter arbiter_;
  std::list<Inflow*> inflows_;  // that hold more than their share, or did so lately
  net::Timer timer_;
  base::Instant ran_at_{};
  base::Instant closed_at_ = base::Instant::min();
  size_t credited_bytes_ = 0;  // see Inflow::acquire_credit()
};

// Outlives its connection for as long as handlers hold its requests.
class Inflow : private RequestArbiter::Borrower {
 public:
  // The scheduler and the account outlive this object. `request_bytes_max`: of one request.
  Inflow(InflowScheduler& scheduler, const MemoryAccount& account, Connection& connection, size_t request_bytes_max);
  ~Inflow();
  Inflow(const Inflow&) = delete;
  Inflow& operator=(const Inflow&) = delete;

  // --- facts that the connection keeps up to date
  using Borrower::floor_bytes;
  using Borrower::unanswered_bytes;
  size_t expected_bytes = 0;  // what is missing of the requests that have begun, or an estimate

  // Takes note of what the account holds now. Call after bytes were added.
  void update() {
    if (place_ || held() > kGuaranteedBytes) recount();
  }
  // Call after a request was answered or its bytes were freed.
  void note_freed() {
    if (place_ && (is_throttled_ || !scheduler_.arbiter_.waiters().empty())) resume_soon();
  }
  // Has Connection::resume_input() called in a later turn.
  void resume_soon();
  void detach();

  // Whether the connection should hold back new requests and finish the others. It ends once all that it expects has room.
  bool is_throttled() const { return is_throttled_; }
  // Throttles it for a request that needs its memory all at once.
  void throttle() {
    is_throttled_ = true;
    resume_soon();
  }
  // Whether any number of requests may begin.
  bool is_unrestricted() const { return !is_throttled_ && account_.budget().request_room().headroom(held()) > 0; }
  size_t pipeline_bytes() const { return scheduler_.arbiter_.pipeline_bytes(); }

  // What it may take without a loan.
  size_t free_bytes() const;
  // Whether it may take `bytes`, on loan if need be.
  bool acquire(size_t bytes);
  // Whether it may take anything. If that takes a loan, it is one of `needed` bytes.
  bool acquire_some(size_t needed = 0);
  // Whether the client may be allowed to send `bytes` beyond its windows. The kernel holds them if the connection is not read,
  // and charges them to our cgroup, so the connections of a loop share a bound. Call release_credit() when they have arrived.
  bool acquire_credit(size_t bytes);
  void release_credit(size_t bytes) { scheduler_.credited_bytes_ -= bytes; }
  // How much to read now, given that `needed` bytes would finish a request. 0: wait until is_reader_blocked() is false.
  size_t read_limit(size_t needed);
  bool is_reader_blocked() const { return reader_ == Reader::kBlocked; }
  // Whether bytes of the client wait in the socket for lack of memory, so that its silence means nothing.
  bool has_unread_input() const { return reader_ != Reader::kIdle; }
  // Ends a turn: gives back the loan beyond `needed` bytes, and tries again for a blocked reader. While the reader is blocked
  // or `is_lacking`, the connection waits, and Connection::resume_input() is called whenever it may have more luck.
  void end_turn(size_t needed, bool is_lacking) {
    if (place_) settle(needed, is_lacking);
  }

 private:
  friend class InflowScheduler;
  enum class Reader { kIdle, kBlocked, kWoken };

  size_t held() const { return account_.bytes(Use::kRequest); }
  base::Instant now() const { return scheduler_.timers_.clock().now(); }
  void enlist();
  void recount();
  void note_elapsed(base::Duration elapsed);
  void settle(size_t needed, bool is_lacking);
  void wait(bool is_waiting);
  void note_active();
  bool awaits_client() const;
  bool has_stalled() const { return silent_time_ >= kStallTime && awaits_client(); }
  void close(const char* reason);

  InflowScheduler& scheduler_;
  const MemoryAccount& account_;
  Connection* connection_;  // null: it has ended
  const size_t debt_bytes_max_;
  std::optional<std::list<Inflow*>::iterator> place_;
  bool is_throttled_ = false;
  bool is_due_ = false;    // for resume_input()
  bool has_read_ = false;  // since the last recount()
  Reader reader_ = Reader::kIdle;
  base::Instant active_at_{};     // when it last received or freed bytes of requests, or stopped waiting
  base::Duration silent_time_{};  // for which it has waited for its client since then
  base::Instant lent_at_{}, waiting_since_{};
  // Since its speed was last judged: what it has received, and for how long it could have.
  size_t received_bytes_ = 0;
  base::Duration receiving_time_{};
};

}  // namespace rpc
