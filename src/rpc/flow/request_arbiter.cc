#include "rpc/flow/request_arbiter.h"

#include <algorithm>
#include <utility>

#include "rpc/flow/room.h"

namespace rpc {

bool RequestArbiter::borrow(Borrower& borrower, size_t bytes) {
  if (borrower.allowance_ >= bytes) return true;
  if (&borrower == holder_) return overdraw(bytes);
  const size_t more = bytes - borrower.allowance_;
  const Room room{borrower.is_slow ? reserve_bytes_ / 2 : reserve_bytes_, lent_bytes_};
  if (room.headroom(borrower.debt_ + borrower.allowance_) < more) return false;
  borrower.allowance_ = bytes;
  lent_bytes_ += more;
  return true;
}

// The holder gets one batch of requests. It gets another only if it could not repay otherwise, because parts of other requests
// have arrived in between.
bool RequestArbiter::overdraw(size_t bytes) {
  Borrower& holder = *holder_;
  const bool is_in_batch = holder.allowance_ > 0 && !has_repaid_;
  const bool is_stuck = holder.allowance_ == 0 && overdraft_bytes_ > holder.unanswered_bytes &&
                        holder.held_ > holder.floor_bytes + holder.unanswered_bytes;
  if (has_overdrawn_ && !is_in_batch && !is_stuck) return false;
  holder.allowance_ = bytes;
  has_overdrawn_ = true;
  has_repaid_ = false;
  return true;
}

void RequestArbiter::limit_allowance(Borrower& borrower, size_t bytes) {
  if (borrower.allowance_ <= bytes) return;
  if (&borrower != holder_) lent_bytes_ -= borrower.allowance_ - bytes;
  borrower.allowance_ = bytes;
}

void RequestArbiter::record(Borrower& borrower, size_t held_bytes) {
  const size_t before = std::exchange(borrower.held_, held_bytes);
  if (held_bytes >= before) {
    const size_t growth = held_bytes - before;
    limit_allowance(borrower, borrower.allowance_ - std::min(growth, borrower.allowance_));
    if (&borrower == holder_) {
      overdraft_bytes_ += growth;
    } else {
      borrower.debt_ += growth;
      lent_bytes_ += growth;
    }
    return;
  }
  size_t freed = before - held_bytes;
  if (&borrower == holder_) {
    const size_t repaid = std::min(freed, overdraft_bytes_);
    overdraft_bytes_ -= repaid;
    freed -= repaid;
    has_repaid_ = true;
  }
  const size_t repaid = std::min(freed, borrower.debt_);
  borrower.debt_ -= repaid;
  lent_bytes_ -= repaid;
}

void RequestArbiter::forgive(Borrower& borrower) {
  lent_bytes_ -= std::exchange(borrower.debt_, 0);
  if (&borrower == holder_) overdraft_bytes_ = 0;
}

void RequestArbiter::set_waiting(Borrower& borrower, bool is_waiting) {
  if (is_waiting == borrower.is_waiting()) return;
  if (is_waiting) {
    borrower.place_ = waiters_.insert(waiters_.end(), &borrower);
  } else {
    waiters_.erase(*borrower.place_);
    borrower.place_.reset();
  }
}

void RequestArbiter::remove(Borrower& borrower) {
  set_waiting(borrower, false);
  limit_allowance(borrower, 0);
  forgive(borrower);
  if (&borrower == holder_) end_overdraft();
}

void RequestArbiter::pass_overdraft() {
  if (holder_ != nullptr) {
    const bool has_had_turn = holder_->allowance_ == 0 && (has_overdrawn_ || !holder_->is_waiting());
    if (!has_had_turn || (overdraft_bytes_ > 0 && holder_->held_ > holder_->floor_bytes)) return;
    end_overdraft();
  }
  const auto next =
      std::ranges::find_if(waiters_, [this](const Borrower* one) { return one->unanswered_bytes < pipeline_bytes(); });
  if (next == waiters_.end()) return;
  limit_allowance(**next, 0);
  holder_ = *next;
  has_overdrawn_ = has_repaid_ = false;
}

void RequestArbiter::end_overdraft() {
  Borrower& holder = *std::exchange(holder_, nullptr);
  holder.allowance_ = 0;
  holder.debt_ += overdraft_bytes_;
  lent_bytes_ += std::exchange(overdraft_bytes_, 0);
  if (holder.place_) waiters_.splice(waiters_.end(), waiters_, *holder.place_);
}

}  // namespace rpc
