#include "rpc/response_queue.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "base/verify.h"
#include "rpc/shared_response.h"

namespace rpc {
namespace {

constexpr base::Duration kRoomPollInterval = std::chrono::milliseconds(10);
constexpr base::Duration kPollLateTime = std::chrono::seconds(1), kLatePollDelay = std::chrono::milliseconds(200);

}  // namespace

ResponseQueue::ResponseQueue(base::Loop& loop, std::shared_ptr<MemoryBudget> budget) : loop_(loop), budget_(std::move(budget)) {
  VERIFY(budget_->whole().queue == nullptr);
  budget_->whole().queue = this;
}

ResponseQueue::~ResponseQueue() { budget_->whole().queue = nullptr; }

bool ResponseQueue::has_room(const MemoryAccount* account) {
  const ResponseQueue* queue = account == nullptr ? nullptr : account->budget().whole().queue;
  return queue == nullptr ||
         (!queue->is_contended_ && !queue->is_full() && queue->is_within_share(*account) && !queue->line_of_.contains(account));
}

bool ResponseQueue::has_room_for(const MemoryAccount* account, std::string_view response) {
  return response.size() <= kStreamWholeBytesMax || has_room(account) || account->has_response_room() ||
         SharedResponse::is_kept(account->budget(), response);
}

void ResponseQueue::wait(const MemoryAccount& account, size_t bytes, std::function<bool()> wanted, Granted granted) {
  VERIFY(!has_room(&account));
  ResponseQueue& queue = *account.budget().whole().queue;
  const auto [line, is_new] = queue.line_of_.try_emplace(&account);
  if (is_new) line->second = queue.lines_.insert(queue.lines_.end(), Line{account.shared_from_this(), {}, queue.now(), false});
  queue.is_contended_ = queue.is_contended_ || queue.is_within_share(account);
  line->second->waiters.push_back({bytes, std::move(wanted), std::move(granted)});
  queue.schedule_poll();
}

void ResponseQueue::stop() {
  budget_->whole().queue = nullptr;
  while (!lines_.empty()) pop(lines_.begin()).granted(nullptr);
}

// The size of the next response does not count, so that one of any size gets its turn.
bool ResponseQueue::is_within_share(const MemoryAccount& account) const {
  const Room room = budget_->shared_room();
  const size_t held = account.unread_bytes() + account.bytes(Use::kPromised);
  return room.used <= room.capacity / 2 || held <= kGuaranteedBytes || room.headroom(held) > 0;
}

// A client that has stopped reading may be waiting for this very response before it reads the others.
bool ResponseQueue::may_go(const Line& line) const {
  return is_within_share(*line.account) || now() - std::max(line.since, line.account->read_at()) >= kStallTime;
}

// The line whose first waiter is next, or the end.
ResponseQueue::Lines::iterator ResponseQueue::choose() {
  const auto due = [](const Line& line) { return line.since + line.account->read_time(); };
  const bool prefers_newest = is_full();
  auto chosen = lines_.end();
  for (auto line = lines_.begin(); line != lines_.end(); ++line) {
    if (!may_go(*line)) {
      if (!line->waiters.front().wanted()) return line;
    } else if (chosen == lines_.end() || (prefers_newest ? !line->was_served : due(*line) < due(*chosen))) {
      chosen = line;
    }
  }
  return chosen;
}

// After the process was held up, all clients look stalled until their connections have noted what they have read meanwhile.
void ResponseQueue::schedule_poll() {
  if (std::exchange(is_polling_, true)) return;
  const auto poll_unless_late = [this, late_at = now() + kPollLateTime] {
    if (now() < late_at) return poll();
    loop_.after(kLatePollDelay, lifetime_.guard([this] { poll(); }));
  };
  loop_.after(kRoomPollInterval, lifetime_.guard(poll_unless_late));
}

void ResponseQueue::poll() {
  constexpr base::Duration kPollTimeMax = std::chrono::milliseconds(5);  // A granted response may be built at once.
  is_polling_ = false;
  const base::Instant end = now() + kPollTimeMax;
  while (now() < end) {
    const auto line = choose();
    is_contended_ = line != lines_.end();
    if (!is_contended_) break;
    std::shared_ptr<Reservation> room;
    if (line->waiters.front().wanted()) {
      while (is_full()) {
        if (!abort_stalled()) return schedule_poll();
      }
      room = std::make_shared<Reservation>(line->account, Use::kPromised);
      room->resize(line->waiters.front().bytes);
    }
    pop(line).granted(std::move(room));
  }
  is_contended_ = is_contended_ && !lines_.empty();
  if (!lines_.empty()) schedule_poll();
}

// False: all clients read.
bool ResponseQueue::abort_stalled() {
  const base::Instant stalled_before = now() - kStallTime;
  SharedResponse* largest = nullptr;
  for (SharedResponse* response : budget_->whole().responses) {
    if (response->active_at() > stalled_before) continue;
    if (largest == nullptr || response->left() > largest->left()) largest = response;
  }
  if (largest != nullptr) largest->abort();
  return largest != nullptr;
}

ResponseQueue::Waiter ResponseQueue::pop(Lines::iterator line) {
  Waiter waiter = std::move(line->waiters.front());
  line->waiters.pop_front();
  line->was_served = true;
  line->since = now();
  if (line->waiters.empty()) {
    line_of_.erase(line->account.get());
    lines_.erase(line);
  } else {
    lines_.splice(lines_.end(), lines_, line);
  }
  return waiter;
}

}  // namespace rpc
