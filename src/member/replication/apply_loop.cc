#include "member/replication/apply_loop.h"

#include <chrono>

#include "base/fatal_handler.h"
#include "base/verify.h"

namespace member {
namespace {

constexpr auto kApplyTurn = std::chrono::microseconds(100);
constexpr size_t kEntriesPerClockRead = 16;
constexpr size_t kLongEntryBytes = 32u << 10;  // the clock is read after each such entry

}  // namespace

void ApplyLoop::reset(base::Index index, base::Term term) {
  VERIFY(!mid_entry_);
  index_ = index;
  term_ = term;
}

bool ApplyLoop::run_turn(base::Index last) {
  if (empty()) return true;
  if (waits_for_disk_) return false;
  last_of_turn_ = last;
  (void)fiber_.resume();
  waits_for_disk_ = fiber_.notify_when_ready([this] {
    waits_for_disk_ = false;
    parts_.wake();
  });
  mid_entry_ = in_entry_;
  return !mid_entry_ && batch_done_;
}

void ApplyLoop::run_fiber() {
  try {
    for (;;) {
      batch_done_ = apply_batch();
      base::Fiber::pause();
    }
  } catch (const base::TaskAborted&) {
    // The entry met damage and never completes, so none of it is committed or served while the member closes for the repair.
    in_entry_ = aborted_ = true;
  }
}

// False: a failpoint delays the next entry.
bool ApplyLoop::apply_batch() {
  const base::Clock& clock = parts_.loop.clock();
  const base::Instant end = clock.now() + kApplyTurn;
  for (size_t count = 1; count <= kApplyEntriesPerTurn; ++count) {
    const raft::Entry* entry = parts_.committed_entry(index_ + 1);
    if (entry == nullptr || parts_.store_is_full()) break;
    if (!pass_failpoint(*entry)) return false;
    const bool reads_clock = entry->payload().size() >= kLongEntryBytes || count % kEntriesPerClockRead == 0;
    apply(*entry);
    if (index_ == last_of_turn_ || (reads_clock && clock.now() >= end)) break;
  }
  return true;
}

bool ApplyLoop::pass_failpoint(const raft::Entry& entry) {
  if (entry.type == raft::EntryType::kConfChange) {
    return FAILPOINT_PASS(beforeApplyOneConfChange, before_conf_change_, parts_.loop, [this] { parts_.wake(); });
  }
  return FAILPOINT_PASS(beforeApplyOneEntryNormal, before_entry_, parts_.loop, [this] { parts_.wake(); });
}

void ApplyLoop::apply(const raft::Entry& entry) {
  VERIFY(entry.index == index_ + 1);
  index_ = entry.index;
  term_ = entry.term;
  in_entry_ = entry.type == raft::EntryType::kNormal;
  entry_ = entry;
  parts_.apply(entry_);
  entry_ = {};
  in_entry_ = false;
}

}  // namespace member
