#include "rpc/memory_budget.h"

#include <algorithm>

namespace rpc {
namespace {

size_t left_of(size_t total, size_t taken) { return total - std::min(taken, total); }

}  // namespace

MemoryBudget::MemoryBudget(size_t limit_bytes, size_t response_share_max)
    : limit_bytes_(limit_bytes == 0 ? kMemoryBudgetDefaultMax : std::min(limit_bytes, SIZE_MAX / 8)),
      response_bytes_max_(std::min(limit_bytes_ / 4, response_share_max)) {}

Room MemoryBudget::request_room() const {
  const size_t with_reserve = std::clamp(left_of(limit_bytes_ / 8 * 7, outbound_bytes()), limit_bytes_ / 4, limit_bytes_ / 2);
  return {with_reserve - request_reserve_bytes(), request_bytes()};
}

Room MemoryBudget::outbound_room() const {
  const size_t requests = std::clamp(request_bytes() + request_reserve_bytes(), limit_bytes_ / 4, limit_bytes_ / 2);
  return {limit_bytes_ / 8 * 7 - requests, outbound_bytes()};
}

Room MemoryBudget::watch_room() const {
  const size_t used = bytes(Use::kWatch);
  return {std::min(limit_bytes_ / 4, used + outbound_room().free()), used};
}

// Other uses never take all of it, so that the responses that wait get their turn.
Room MemoryBudget::shared_room() const {
  const size_t used = bytes(Use::kShared) + bytes(Use::kPromised);
  const Room outbound = outbound_room();
  const size_t left = left_of(outbound.capacity, left_of(outbound.used, used));
  return {std::clamp(left, response_bytes_max_ / 4, 2 * response_bytes_max_), used};
}

size_t MemoryBudget::shared_bytes_max() const {
  const size_t others = request_bytes() + left_of(outbound_bytes(), bytes(Use::kShared) + bytes(Use::kPromised));
  return std::clamp(left_of(limit_bytes_, others), limit_bytes_ / 8, limit_bytes_ / 4 * 3);
}

// One cache may have any size, or a pair larger than the limit would be read again for each of its chunks.
bool MemoryBudget::may_keep_cache(size_t held) const {
  const size_t total = bytes(Use::kCache);
  return (total <= response_bytes_max_ / 2 && outbound_room().free() > 0) || total - held <= response_bytes_max_ / 8;
}

}  // namespace rpc
