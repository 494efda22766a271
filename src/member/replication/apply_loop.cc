#include "member/replication/apply_loop.h"

#include <chrono>
#include <utility>

#include "base/fatal_handler.h"
#include "base/verify.h"

namespace member {
namespace {

constexpr auto kApplyTurn = std::chrono::microseconds(100);
constexpr size_t kEntriesPerClockRead = 16;
constexpr size_t kLongEntryBytes = 32u << 10;  // the clock is read after each such entry

}  // namespace

void ApplyLoop::reset(base::Index index, base::Term term) {
  VERIFY(empty());
  index_ = index;
  term_ = term;
}

void ApplyLoop::enqueue(std::vector<raft::Entry> entries, std::vector<raft::Message> responses) {
  queue_.push_back({std::move(entries), 0, std::move(responses)});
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

void ApplyLoop::drain() {
  waits_for_disk_ = false;
  if (std::exchange(mid_entry_, false)) (void)fiber_.resume_unbounded();
  VERIFY(!in_entry_);
  while (!empty()) {
    Request& request = queue_.front();
    for (; request.next < request.entries.size(); ++request.next) apply(request.entries[request.next]);
    finish_request();
  }
}

void ApplyLoop::run_fiber() {
  try {
    for (;;) {
      batch_done_ = apply_batch();
      base::Fiber::pause();
    }
  } catch (const base::TaskAborted&) {
    in_entry_ = true;
  }
  // The entry met damage and never completes, so none of it is committed or served while the member closes for the repair.
  for (;;) {
    queue_.clear();
    base::Fiber::pause();
  }
}

// False: a failpoint delays the next entry.
bool ApplyLoop::apply_batch() {
  const base::Clock& clock = parts_.loop.clock();
  const base::Instant end = clock.now() + kApplyTurn;
  size_t budget = kApplyEntriesPerTurn;
  while (!empty() && budget > 0 && !parts_.store_is_full()) {
    Request& request = queue_.front();
    for (; request.next < request.entries.size() && budget > 0; ++request.next, --budget) {
      const raft::Entry& entry = request.entries[request.next];
      if (!pass_failpoint(entry)) return false;
      const bool is_long = entry.payload().size() >= kLongEntryBytes;
      apply(entry);
      if (index_ == last_of_turn_) budget = 1;
      if ((is_long || budget % kEntriesPerClockRead == 0) && clock.now() >= end) budget = 1;
    }
    if (request.next < request.entries.size()) break;
    finish_request();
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
  parts_.apply(entry);
  in_entry_ = false;
}

void ApplyLoop::finish_request() {
  std::vector<raft::Message> responses = std::move(queue_.front().responses);
  queue_.pop_front();
  for (raft::Message& response : responses) parts_.deliver(std::move(response));
}

}  // namespace member
