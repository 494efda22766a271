// Decides which connection may read further requests when their memory is short. A request frees its memory only once it is
// complete, so connections that all wait in the middle of one would wait for ever. The arbiter therefore has a reserve, from
// which it lends what a connection needs to finish (room.h has the rule). If that is not enough either, the connection that has
// waited longest gets the overdraft: it alone may exceed the reserve, and keeps that right until it has repaid. Pure.
//
// Invariants, as long as clients send what they have announced and requests are answered:
//   - Allowances and debts together stay within the reserve. The overdraft comes on top.
//   - Some waiting connection can always go on, and each gets the overdraft in the end.
#pragma once

#include <cstddef>
#include <list>
#include <optional>

namespace rpc {

class RequestArbiter {
 public:
  // The state of one connection.
  class Borrower {
   public:
    size_t unanswered_bytes = 0;  // of what it holds: the part that is freed without further input
    size_t floor_bytes = 0;       // what it may hold however long it goes on, such as the first bytes of each open call
    bool is_slow = false;         // It would keep a loan for long, so it borrows only from the first half of the reserve.

    size_t held_bytes() const { return held_; }
    // What it may still read.
    size_t allowance() const { return allowance_; }
    // What it has read on loan and not freed again, without the overdraft.
    size_t debt() const { return debt_; }
    bool is_waiting() const { return place_.has_value(); }

   private:
    friend class RequestArbiter;
    size_t held_ = 0, allowance_ = 0, debt_ = 0;
    std::optional<std::list<Borrower*>::iterator> place_;
  };

  explicit RequestArbiter(size_t reserve_bytes) : reserve_bytes_(reserve_bytes) {}

  // Raises the allowance to `bytes`. False: not now.
  bool borrow(Borrower& borrower, size_t bytes);
  // Takes back the allowance beyond `bytes`.
  void limit_allowance(Borrower& borrower, size_t bytes);
  // The borrower now holds `held_bytes`. Growth uses up its allowance and becomes debt; what it frees repays debt.
  void record(Borrower& borrower, size_t held_bytes);
  // What the borrower holds has room without a loan.
  void forgive(Borrower& borrower);
  // A borrower that waits keeps its place until it stops waiting or has had the overdraft.
  void set_waiting(Borrower& borrower, bool is_waiting);
  // Call before the borrower is destroyed.
  void remove(Borrower& borrower);

  // Hands the overdraft on if it is repaid. Call before the waiters try again.
  void pass_overdraft();
  // Takes the overdraft from its holder, for whom it becomes an ordinary debt.
  void end_overdraft();

  // A borrower with this many bytes of unanswered requests has no need for more.
  size_t pipeline_bytes() const { return reserve_bytes_ / 2; }
  // In order of arrival.
  const std::list<Borrower*>& waiters() const { return waiters_; }
  // Null: nobody has the overdraft.
  const Borrower* holder() const { return holder_; }
  size_t overdraft_bytes() const { return overdraft_bytes_; }
  size_t lent_bytes() const { return lent_bytes_; }

 private:
  bool overdraw(size_t bytes);

  const size_t reserve_bytes_;
  size_t lent_bytes_ = 0;  // all debts, and all allowances but the holder's
  std::list<Borrower*> waiters_;
  Borrower* holder_ = nullptr;
  size_t overdraft_bytes_ = 0;
  bool has_overdrawn_ = false;  // the holder has been given an allowance
  bool has_repaid_ = false;     // and has freed something since
};

}  // namespace rpc
