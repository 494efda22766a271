// Calls that wait until this member has applied a promised entry (wire-and-disk 4.12), which a follower may have acknowledged
// already. Pure.
//
// Invariants
// - Waits end in the order in which they began.
// - A wait ends before a later entry is applied, if the owner pauses at next_index() and calls run() before and after it
//   applies. So a watch that starts then skips no write that was sent after it.
// - After a timeout, nothing waits until that entry is applied: a member that cannot commit still answers promptly.
#pragma once

#include <deque>
#include <functional>
#include <utility>

#include "base/clock.h"
#include "base/ids.h"

namespace member {

class PromiseWaits {
 public:
  struct Position {
    base::Term term;
    base::Index promised, applied;
  };

  bool empty() const { return waits_.empty(); }
  // Whether a call that arrives now should wait.
  bool must_wait(const Position& at) const { return !empty() || (at.promised > at.applied && !is_overdue(at)); }
  void add(const Position& at, base::Instant deadline, std::move_only_function<void()> resume) {
    waits_.push_back({at, deadline, std::move(resume)});
  }
  // The entry that the first wait needs; 0: none.
  base::Index next_index() const { return empty() ? base::Index() : waits_.front().began.promised; }

  // Ends the waits whose entry is applied, is overdue, or may have been replaced in a later term.
  void run(const Position& at, base::Instant now) {
    while (!empty()) {
      Wait& first = waits_.front();
      if (first.began.term == at.term && first.began.promised > at.applied) {
        if (now < first.deadline && !is_overdue(at)) return;
        overdue_ = first.began;
      }
      std::move_only_function<void()> resume = std::move(first.resume);
      waits_.pop_front();
      resume();
    }
  }

 private:
  struct Wait {
    Position began;
    base::Instant deadline;
    std::move_only_function<void()> resume;
  };
  bool is_overdue(const Position& at) const { return at.term == overdue_.term && at.applied < overdue_.promised; }

  std::deque<Wait> waits_;
  Position overdue_;  // of the last wait that timed out
};

}  // namespace member
