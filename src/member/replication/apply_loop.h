// Applies the entries of Raft's MsgStorageApply requests in short turns, so that other work on the loop is not starved. It runs
// on a fiber, which lets a single long entry pause too. Owner: core loop.
//
// Invariant: every entry is applied exactly once and in index order, and the responses of a request follow its last entry.
#pragma once

#include <cstddef>
#include <deque>
#include <functional>
#include <vector>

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
    // May pause through base::Fiber::worked() if the entry is a normal one.
    std::function<void(const raft::Entry& entry)> apply;
    std::function<void(raft::Message&& response)> deliver;
    // Backpressure: the store must commit before it takes more entries.
    std::function<bool()> store_is_full;
    // A failpoint has stopped sleeping, or a read from the disk is done; run_turn() should be called again.
    std::function<void()> wake;
  };

  explicit ApplyLoop(Parts parts) : parts_(std::move(parts)) {}

  // The store is at this entry, after a start or a snapshot install. REQUIRES: empty().
  void reset(base::Index index, base::Term term);
  void enqueue(std::vector<raft::Entry> entries, std::vector<raft::Message> responses);
  // Applies entries for one turn, which ends early after entry `last`. False: it stopped inside an entry or at a failpoint.
  bool run_turn(base::Index last = {});
  // Applies everything that is queued, without pauses and regardless of backpressure.
  void drain();

  bool empty() const { return queue_.empty(); }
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
  struct Request {
    std::vector<raft::Entry> entries;
    size_t next = 0;
    std::vector<raft::Message> responses;
  };

  void run_fiber();
  bool apply_batch();
  bool pass_failpoint(const raft::Entry& entry);
  void apply(const raft::Entry& entry);
  void finish_request();

  const Parts parts_;
  std::deque<Request> queue_;
  base::Fiber fiber_{[this] { run_fiber(); }};
  base::Index index_, last_of_turn_;
  base::Term term_;
  bool in_entry_ = false;   // written by the fiber
  bool mid_entry_ = false;  // in_entry_ as of the fiber's last pause
  bool batch_done_ = false;
  bool waits_for_disk_ = false;
  [[no_unique_address]] base::failpoint::Gate before_entry_, before_conf_change_;
};

}  // namespace member
