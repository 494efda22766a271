#include "rpc/response_queue.h"

#include <algorithm>
#include <utility>

#include "base/verify.h"
#include "rpc/shared_response.h"

namespace rpc {
namespace {

constexpr base::Duration kRoomPollInterval = std::chrono::milliseconds(10);

struct ReservedRoom {
  ReservedRoom(std::shared_ptr<MemoryBudget> of, size_t size) : budget(std::move(of)), bytes(size) {
    budget->whole().reserved_bytes += bytes;
  }
  ~ReservedRoom() { budget->whole().reserved_bytes -= bytes; }
  ReservedRoom(const ReservedRoom&) = delete;
  ReservedRoom& operator=(const ReservedRoom&) = delete;

  const std::shared_ptr<MemoryBudget> budget;
  const size_t bytes;
};

}  // namespace

ResponseQueue::ResponseQueue(base::Loop& loop, std::shared_ptr<MemoryBudget> budget) : loop_(loop), budget_(std::move(budget)) {
  VERIFY(budget_->whole().queue == nullptr);
  budget_->whole().queue = this;
}

ResponseQueue::~ResponseQueue() { budget_->whole().queue = nullptr; }

bool ResponseQueue::has_room(const MemoryAccount* account) {
  const ResponseQueue* queue = account == nullptr ? nullptr : account->budget().whole().queue;
  return queue == nullptr || (queue->lines_.empty() && !queue->is_full());
}

bool ResponseQueue::has_room_for(const MemoryAccount* account, std::string_view response) {
  return response.size() <= kStreamWholeBytesMax || has_room(account) || account->has_response_room() ||
         SharedResponse::is_kept(account->budget(), response);
}

void ResponseQueue::wait(const MemoryAccount& account, size_t bytes, std::function<bool()> wanted, Granted granted) {
  VERIFY(!has_room(&account));
  ResponseQueue& queue = *account.budget().whole().queue;
  const auto [line, is_new] = queue.line_of_.try_emplace(&account);
  if (is_new) line->second = queue.lines_.insert(queue.lines_.end(), Line{&account, {}, false});
  line->second->waiters.push_back({bytes, std::move(wanted), std::move(granted)});
  queue.schedule_poll();
}

void ResponseQueue::stop() {
  budget_->whole().queue = nullptr;
  while (!lines_.empty()) pop(lines_.begin()).granted(nullptr);
}

// The size of the next response does not count, so that one of any size gets its turn.
bool ResponseQueue::is_full() const {
  return budget_->whole().block_bytes + budget_->whole().reserved_bytes >= budget_->whole_bytes_before_wait();
}

void ResponseQueue::schedule_poll() {
  if (std::exchange(is_polling_, true)) return;
  loop_.after(kRoomPollInterval, lifetime_.guard([this] { poll(); }));
}

void ResponseQueue::poll() {
  constexpr base::Duration kPollTimeMax = std::chrono::milliseconds(5);  // A granted response may be built at once.
  is_polling_ = false;
  const base::Instant end = now() + kPollTimeMax;
  while (!lines_.empty() && now() < end) {
    auto line = lines_.begin();
    if (is_full()) {
      const auto last = std::ranges::find(lines_.rbegin(), lines_.rend(), false, &Line::was_served);
      if (last != lines_.rend()) line = std::prev(last.base());
    }
    const bool is_wanted = line->waiters.front().wanted();
    while (is_wanted && is_full()) {
      if (!abort_stalled()) return schedule_poll();
    }
    const Waiter waiter = pop(line);
    waiter.granted(is_wanted ? reserve(waiter.bytes) : nullptr);
  }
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
  if (line->waiters.empty()) {
    line_of_.erase(line->account);
    lines_.erase(line);
  } else {
    lines_.splice(lines_.end(), lines_, line);
  }
  return waiter;
}

ResponseQueue::Reservation ResponseQueue::reserve(size_t bytes) const { return std::make_shared<ReservedRoom>(budget_, bytes); }

}  // namespace rpc
