#include "rpc/flow/inflow.h"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

#include "base/log.h"
#include "rpc/connection.h"

namespace rpc {
namespace {

using namespace std::chrono_literals;

constexpr size_t kReadBytesMin = 1 << 10, kLoanBytesMin = 32 << 10;
// A throttled connection is still read up to this multiple of the free room, for its keep-alives and window updates.
constexpr size_t kReadMultiple = 4;
// What a client may have sent before it learns of a smaller window: the socket buffers of both ends.
constexpr size_t kInFlightBytesMax = 16u << 20;

constexpr base::Duration kWaiterPollInterval = 5ms;  // for memory that other loops free
constexpr base::Duration kInflowSweepInterval = 250ms;
constexpr base::Duration kUnusedLoanTime = 500ms;
constexpr base::Duration kStarvationTime = 1s;
constexpr base::Duration kCloseInterval = 50ms;  // in which those that starve take what one closed connection has freed
constexpr base::Duration kIdleOverdraftTime = 30s;
constexpr base::Duration kLoopHeldUpTime = 1s;
// A client is slow if it takes longer than this for so many bytes.
constexpr base::Duration kFastUploadTime = 1s;
constexpr size_t kFastUploadBytes = 256 << 10;

}  // namespace

// --- InflowScheduler ---

InflowScheduler::InflowScheduler(net::TimerQueue& timers, const MemoryBudget& budget, size_t loops)
    : timers_(timers),
      budget_(budget),
      arbiter_(budget.request_reserve_bytes() / loops),
      timer_([](void* self) { static_cast<InflowScheduler*>(self)->run(); }, this) {}

void InflowScheduler::schedule(base::Duration delay) {
  const base::Instant when = timers_.clock().now() + delay;
  if (!timer_.armed() || when < timer_.when()) timers_.arm(timer_, when);
}

void InflowScheduler::run() {
  const base::Instant now = timers_.clock().now();
  const base::Duration elapsed = now - std::exchange(ran_at_, now);
  for (auto at = inflows_.begin(); at != inflows_.end();) {
    Inflow& inflow = **at++;
    inflow.recount();
    inflow.note_elapsed(elapsed);
    const base::Duration idle = now - std::max(inflow.active_at_, inflow.lent_at_);
    if (idle >= kUnusedLoanTime) arbiter_.limit_allowance(inflow, 0);
    // Its request waits for something else than memory, such as a lock.
    if (idle >= kIdleOverdraftTime && arbiter_.holder() == &inflow && arbiter_.overdraft_bytes() > 0) arbiter_.end_overdraft();
    if (inflow.is_throttled_ || inflow.is_due_ || inflow.is_waiting() || inflow.held() > kGuaranteedBytes) continue;
    arbiter_.remove(inflow);
    inflows_.erase(*std::exchange(inflow.place_, std::nullopt));
  }
  arbiter_.pass_overdraft();

  // A resumed connection may end calls of others, and with them their inflows.
  std::vector<std::shared_ptr<Connection>> due;
  for (RequestArbiter::Borrower* waiter : arbiter_.waiters()) {
    auto& inflow = static_cast<Inflow&>(*waiter);
    const bool is_starving =
        now - inflow.waiting_since_ >= kStarvationTime && inflow.unanswered_bytes < inflow.pipeline_bytes();
    if (is_starving) budget_.starved_at().store(now, std::memory_order_relaxed);
    inflow.is_due_ = false;
    due.push_back(inflow.connection_->shared_from_this());
  }
  for (Inflow* inflow : inflows_) {
    if (std::exchange(inflow->is_due_, false) && inflow->connection_ != nullptr) {
      due.push_back(inflow->connection_->shared_from_this());
    }
  }
  for (const std::shared_ptr<Connection>& connection : due) connection->resume_input();

  if (budget_.starved_at().load(std::memory_order_relaxed) > now - kCloseInterval) close_stalled(now);
  if (!inflows_.empty()) schedule(arbiter_.waiters().empty() ? kInflowSweepInterval : kWaiterPollInterval);
}

void InflowScheduler::close_stalled(base::Instant now) {
  if (closed_at_ > now - kCloseInterval) return;
  const auto rank = [this](const Inflow* one) { return std::pair(arbiter_.holder() == one, one->held()); };
  Inflow* chosen = nullptr;
  size_t stalled_bytes = 0;
  for (Inflow* inflow : inflows_) {
    if (!inflow->has_stalled()) continue;
    stalled_bytes += inflow->held();
    if (chosen == nullptr || rank(inflow) > rank(chosen)) chosen = inflow;
  }
  // If they hold so little, it is not they for whom the others wait.
  if (chosen == nullptr || (arbiter_.holder() != chosen && stalled_bytes < arbiter_.pipeline_bytes())) return;
  closed_at_ = now;
  chosen->close("it has stalled while others wait for its memory");
}

// --- Inflow ---

Inflow::Inflow(InflowScheduler& scheduler, const MemoryAccount& account, Connection& connection, size_t request_bytes_max)
    : scheduler_(scheduler),
      account_(account),
      connection_(&connection),
      debt_bytes_max_(account.budget().request_reserve_bytes() + kInFlightBytesMax + 2 * request_bytes_max) {
  floor_bytes = kGuaranteedBytes;
  scheduler_.arbiter_.record(*this, kGuaranteedBytes);
  scheduler_.arbiter_.forgive(*this);
}

Inflow::~Inflow() {
  if (!place_) return;
  scheduler_.arbiter_.remove(*this);
  scheduler_.inflows_.erase(*place_);
}

void Inflow::detach() {
  connection_ = nullptr;
  reader_ = Reader::kIdle;
  wait(false);
  scheduler_.arbiter_.limit_allowance(*this, 0);
}

void Inflow::enlist() {
  if (place_) return;
  if (scheduler_.inflows_.empty()) scheduler_.ran_at_ = now();
  place_ = scheduler_.inflows_.insert(scheduler_.inflows_.end(), this);
  note_active();
  scheduler_.schedule(kInflowSweepInterval);
}

void Inflow::resume_soon() {
  enlist();
  if (!std::exchange(is_due_, true)) scheduler_.schedule({});
}

void Inflow::recount() {
  enlist();
  RequestArbiter& arbiter = scheduler_.arbiter_;
  const size_t bytes = std::max(held(), kGuaranteedBytes);  // The share is no loan.
  if (bytes < held_bytes() || (bytes > held_bytes() && has_read_)) note_active();
  has_read_ = false;
  received_bytes_ += bytes - std::min(bytes, held_bytes());
  arbiter.record(*this, bytes);
  const Room room = account_.budget().request_room();
  if (bytes <= std::max(kGuaranteedBytes, kReadMultiple * room.free())) arbiter.forgive(*this);
  const size_t overdraft = arbiter.holder() == this ? arbiter.overdraft_bytes() : 0;
  if (debt() + overdraft > debt_bytes_max_) close("it ignores flow control while memory is short");

  // The margin keeps a connection at the limit from changing its windows with every request.
  const size_t weight = is_throttled_ ? 2 * (held() + expected_bytes) : bytes;
  const bool is_throttled = weight > kGuaranteedBytes && room.headroom(weight) == 0;
  if (std::exchange(is_throttled_, is_throttled) != is_throttled) resume_soon();
}

// `elapsed`: since the scheduler's last run.
void Inflow::note_elapsed(base::Duration elapsed) {
  if (elapsed >= kLoopHeldUpTime) {  // Nothing was read meanwhile, whatever the client has sent.
    note_active();
  } else if (expected_bytes > 0 && !is_waiting()) {
    receiving_time_ += elapsed;
  }
  // A client that owes no bytes holds its requests until it has read their responses.
  const base::Instant heard_at = expected_bytes > 0 ? active_at_ : std::max(active_at_, account_.read_at());
  if (awaits_client()) silent_time_ += elapsed;
  silent_time_ = std::min(silent_time_, now() - heard_at);
  if (received_bytes_ < kFastUploadBytes && receiving_time_ < kFastUploadTime) return;
  const bool was_slow = std::exchange(is_slow, received_bytes_ < kFastUploadBytes);
  if (is_slow && !was_slow && scheduler_.arbiter_.holder() != this) scheduler_.arbiter_.limit_allowance(*this, 0);
  received_bytes_ = 0;
  receiving_time_ = {};
}

size_t Inflow::free_bytes() const {
  const size_t bytes = held();
  const size_t guaranteed = kGuaranteedBytes - std::min(bytes, kGuaranteedBytes);
  const size_t free = std::max(guaranteed, account_.budget().request_room().headroom(bytes, kReadMultiple));
  return free < kReadBytesMin ? 0 : free;
}

bool Inflow::acquire(size_t bytes) {
  if (allowance() >= bytes || free_bytes() >= bytes) return true;
  enlist();
  if (!scheduler_.arbiter_.borrow(*this, bytes)) return false;
  lent_at_ = now();
  return true;
}

bool Inflow::acquire_some(size_t needed) {
  return allowance() > 0 || free_bytes() > 0 || acquire(std::max(needed, kLoanBytesMin));
}

bool Inflow::acquire_credit(size_t bytes) {
  constexpr size_t kFreeBytesPerCredit = 4;
  if (scheduler_.credited_bytes_ >= pipeline_bytes() || free_bytes() / kFreeBytesPerCredit < bytes) return false;
  scheduler_.credited_bytes_ += bytes;
  return true;
}

size_t Inflow::read_limit(size_t needed) {
  size_t bytes = std::max(free_bytes(), allowance());
  if (bytes == 0) {
    recount();
    if (!acquire_some(needed)) {
      reader_ = Reader::kBlocked;
      wait(true);
      return 0;
    }
    bytes = std::max(free_bytes(), allowance());
  }
  reader_ = Reader::kIdle;
  has_read_ = true;
  return std::max(bytes, kReadBytesMin);
}

void Inflow::settle(size_t needed, bool is_lacking) {
  if (reader_ == Reader::kBlocked && acquire_some(needed)) reader_ = Reader::kWoken;
  if (reader_ != Reader::kWoken) scheduler_.arbiter_.limit_allowance(*this, needed);
  wait(is_lacking || is_reader_blocked());
}

void Inflow::wait(bool should_wait) {
  should_wait = should_wait && connection_ != nullptr;
  if (should_wait == is_waiting()) return;
  scheduler_.arbiter_.set_waiting(*this, should_wait);
  if (!should_wait) return note_active();
  waiting_since_ = now();
  scheduler_.schedule(scheduler_.arbiter_.holder() == nullptr ? base::Duration() : kWaiterPollInterval);
}

void Inflow::note_active() {
  active_at_ = now();
  silent_time_ = {};
}

bool Inflow::awaits_client() const {
  if (connection_ == nullptr || is_waiting() || unanswered_bytes > 0 || held() <= kGuaranteedBytes) return false;
  return connection_->awaits_client();
}

void Inflow::close(const char* reason) {
  Connection* connection = connection_;
  if (connection == nullptr) return;
  base::log::warn("closed a client connection to free memory", {{"reason", reason}, {"request-bytes", uint64_t{held()}}});
  account_.budget().count_refusal();
  detach();
  connection->abort();
}

}  // namespace rpc
