// Applies committed entries in short turns, so that other work on the loop is not starved. It runs on a fiber, which lets a
// single long entry pause too. Owner: core loop.
//
// Invariant: every entry is applied exactly once and in index order.
#pragma once

#include <cstddef>
#include <functional>

#include "base/failpoint/failpoint.h"
#include "base/fiber.h"
#include "base/loop.h"
#include "raft/types.h"

namespace member {

inline constexpr size_t kApplyEntriesPerTurn = 2048;

class ApplyLoop {
 public:
  struct Parts {
    base::Loop& loop;
    // Null if that entry is not committed yet.
    std::function<const raft::Entry*(base::Index index)> committed_entry;
    // May pause through base::Fiber::worked() if the entry is a normal one.
    std::function<void(const raft::Entry& entry)> apply;
    // Backpressure: the store must commit before it takes more entries.
    std::function<bool()> store_is_full;
    // A failpoint has stopped sleeping, or a read from the disk is done; run_turn() should be called again.
    std::function<void()> wake;
  };

  explicit ApplyLoop(Parts parts) : parts_(std::move(parts)) {}

  // The store is at this entry, after a start or a snapshot install. REQUIRES: !mid_entry().
  void reset(base::Index index, base::Term term);
  // Applies entries for one turn, which ends early after entry `last`. False: it stopped inside an entry or at a failpoint.
  bool run_turn(base::Index last = {});

  // There is nothing to apply.
  bool empty() const { return aborted_ || (!mid_entry_ && parts_.committed_entry(index_ + 1) == nullptr); }
  // An entry that takes several turns is partly applied.
  bool mid_entry() const { return mid_entry_; }
  // That entry waits for a read from the disk.
  bool waits_for_disk() const { return waits_for_disk_; }
  // The entry that is being applied counts from inside Parts::apply(), but not while it is paused.
  base::Index applied() const { return mid_entry_ ? base::Index(index_.value() - 1) : index_; }
  // The newest entry that was begun, and its term.
  base::Index index() const { return index_; }
  base::Term term() const { return term_; }
  // A failpoint is delaying the next entry.
  bool paused_by_failpoint() const { return before_entry_.closed() || before_conf_change_.closed(); }

 private:
  void run_fiber();
  bool apply_batch();
  bool pass_failpoint(const raft::Entry& entry);
  void apply(const raft::Entry& entry);

  const Parts parts_;
  raft::Entry entry_;  // a copy of the one being applied, because the log may change while it is paused
  base::Fiber fiber_{[this] { run_fiber(); }};
  base::Index index_, last_of_turn_;
  base::Term term_;
  bool in_entry_ = false;   // written by the fiber
  bool mid_entry_ = false;  // in_entry_ as of the fiber's last pause
  bool batch_done_ = false;
  bool aborted_ = false;
  bool waits_for_disk_ = false;
  [[no_unique_address]] base::failpoint::Gate before_entry_, before_conf_change_;
};

}  // namespace member
