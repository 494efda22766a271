#include "mvcc/hot_values.h"

#include <utility>

#include "base/verify.h"
#include "mvcc/index/key_record.h"

namespace mvcc {

const HotValues::Pair& HotValues::get(const KeyRecord& record) {
  Slot& slot = slots_[record.hot];
  slot.used = true;
  return slot.pair;
}

void HotValues::set(KeyRecord& record, Pair pair) {
  drop(record);
  const size_t bytes = cost(*pair);
  if (bytes > bytes_max_ / kPairShareMin) return;
  make_room(bytes);
  uint32_t at;
  if (free_.empty()) {
    VERIFY(slots_.size() < UINT32_MAX);
    at = static_cast<uint32_t>(slots_.size());
    slots_.emplace_back();
  } else {
    at = free_.back();
    free_.pop_back();
  }
  slots_[at] = {&record, std::move(pair), false};
  record.hot = at;
  bytes_ += bytes;
}

bool HotValues::admits_list(size_t list_id, uint64_t pairs, uint64_t pair_bytes) {
  constexpr uint64_t kListBytesMin = 16u << 10;  // bounds the number of remembered lists
  const uint64_t bytes = std::max(pair_bytes + pairs * kOverheadBytes, kListBytesMin);
  if (bytes > limit_bytes_ / 4) return false;
  if (missed_lists_.contains(list_id)) return true;
  if (missed_list_bytes_ + bytes > limit_bytes_) {
    missed_lists_.clear();
    missed_list_bytes_ = 0;
  }
  missed_lists_.insert(list_id);
  missed_list_bytes_ += bytes;
  return missed_list_bytes_ <= limit_bytes_ / 16;
}

HotValues::Pair HotValues::drop(KeyRecord& record) {
  if (record.hot == 0) return nullptr;
  Slot& slot = slots_[record.hot];
  VERIFY(slot.owner == &record);
  bytes_ -= cost(*slot.pair);
  free_.push_back(record.hot);
  record.hot = 0;
  return std::exchange(slot, {}).pair;
}

void HotValues::make_room(size_t bytes) {
  while (bytes_ + bytes > bytes_max_) {
    hand_ = hand_ + 1 < slots_.size() ? hand_ + 1 : 1;
    Slot& slot = slots_[hand_];
    if (slot.owner == nullptr) continue;
    if (slot.used) {
      slot.used = false;
    } else {
      drop(*slot.owner);
    }
  }
}

void HotValues::clear() {
  slots_ = std::vector<Slot>(1);
  free_.clear();
  bytes_ = 0;
  hand_ = 0;
}

}  // namespace mvcc
