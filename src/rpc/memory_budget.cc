#include "rpc/memory_budget.h"

#include <algorithm>

namespace rpc {

MemoryBudget::MemoryBudget(size_t limit_bytes, size_t response_share_max)
    : limit_bytes_(limit_bytes == 0 ? kMemoryBudgetDefaultMax : limit_bytes),
      response_bytes_max_(std::min(limit_bytes_ / 4, response_share_max)) {}

bool CacheReservation::resize(size_t bytes) {
  const size_t change = bytes - std::exchange(bytes_, bytes);  // modulo 2^64
  const size_t total = budget_->cached_bytes_.fetch_add(change, std::memory_order_relaxed) + change;
  // One reservation may have any size, or a pair larger than the limit would be read again for each of its chunks.
  return total <= budget_->response_bytes_max() / 2 || total - bytes <= budget_->response_bytes_max() / 8;
}

MemoryAccount::~MemoryAccount() {
  size_t requests = request_bytes_, responses = response_bytes_.load(std::memory_order_relaxed);
  release_request(requests);
  hold_response(0, responses);
}

bool MemoryAccount::hold_request(size_t bytes, size_t& held) {
  if (bytes == held) return true;
  const bool grows = bytes > held;
  const size_t change = bytes - std::exchange(held, bytes);  // modulo 2^64
  const bool was_heavy = request_bytes_ > kLightConnectionBytes;
  request_bytes_ += change;
  const bool is_heavy = request_bytes_ > kLightConnectionBytes;
  if (is_heavy && !was_heavy) budget_->heavy_connections_.fetch_add(1, std::memory_order_relaxed);
  if (was_heavy && !is_heavy) budget_->heavy_connections_.fetch_sub(1, std::memory_order_relaxed);
  const size_t total = budget_->request_bytes_.fetch_add(change, std::memory_order_relaxed) + change;
  if (!grows || !is_heavy || total <= budget_->request_bytes_max()) return true;
  // A connection that holds less than half of its fair share is not refused.
  const size_t heavy = budget_->heavy_connections_.load(std::memory_order_relaxed);
  if (request_bytes_ * heavy < budget_->request_bytes_max() / 2) return true;
  budget_->refusals_.fetch_add(1, std::memory_order_relaxed);
  return false;
}

void MemoryAccount::hold_response(size_t bytes, size_t& held) const {
  if (bytes == held) return;
  const size_t change = bytes - std::exchange(held, bytes);  // modulo 2^64
  response_bytes_.fetch_add(change, std::memory_order_relaxed);
  budget_->unsent_bytes_.fetch_add(change, std::memory_order_relaxed);
}

}  // namespace rpc
