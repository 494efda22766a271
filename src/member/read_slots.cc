#include "member/read_slots.h"

#include <algorithm>
#include <utility>

namespace member {

struct SlotPool::SlotGuard {
  SlotGuard(SlotPool& pool, ClientKey key) : release(pool.lifetime_.guard([&pool, key] { pool.release(key); })) {}
  ~SlotGuard() { release(); }
  SlotGuard(const SlotGuard&) = delete;
  SlotGuard& operator=(const SlotGuard&) = delete;

  const std::function<void()> release;
};

SlotPool::Slot SlotPool::try_take(ClientKey client) {
  return used_ < slots_max_ && !is_at_limit(client) ? occupy(client) : nullptr;
}

void SlotPool::take(ClientKey client, std::function<bool()> wanted, std::function<void(Slot)> granted) {
  if (queue_.size() >= sweep_at_) sweep();
  auto request = std::make_unique<Request>();
  request->client = client;
  request->wanted = std::move(wanted);
  request->granted = std::move(granted);
  queue_.push_turn(client.path(), std::move(request));
  grant();
}

bool SlotPool::is_wanted_from(ClientKey client) const { return queue_.ready() || (queue_.size() > 0 && is_at_limit(client)); }

bool SlotPool::is_at_limit(ClientKey key) const {
  const auto found = used_by_client_.find(key);
  return found != used_by_client_.end() && found->second == client_slots_max_;
}

SlotPool::Slot SlotPool::occupy(ClientKey key) {
  ++used_;
  ++used_by_client_[key];
  return std::make_shared<const SlotGuard>(*this, key);
}

void SlotPool::release(ClientKey key) {
  if (is_at_limit(key)) queue_.resume_all();
  --used_;
  if (--used_by_client_.at(key) == 0) used_by_client_.erase(key);
  grant();
}

void SlotPool::grant() {
  while (used_ < slots_max_ && queue_.ready()) {
    const ClientKey key = static_cast<const Request&>(queue_.front()).client;
    is_at_limit(key) ? queue_.suspend_front() : complete(*queue_.take(), occupy(key));
  }
}

void SlotPool::complete(FairQueue::Item& item, Slot slot) {
  auto& request = static_cast<Request&>(item);
  turns_.add(request.client, [granted = std::move(request.granted), held = std::move(slot)] { granted(held); });
}

void SlotPool::sweep() {
  const auto is_unwanted = [](const FairQueue::Item& item) { return !static_cast<const Request&>(item).wanted(); };
  for (const std::unique_ptr<FairQueue::Item>& item : queue_.remove_if(is_unwanted)) complete(*item, nullptr);
  sweep_at_ = std::max(kSweepFrom, 2 * queue_.size());
}

}  // namespace member
