#include "member/waiters.h"

#include <algorithm>
#include <utility>

#include "base/verify.h"

namespace member {

Waiters::~Waiters() {
  for (const Deadline& due : deadlines_) waiting_.erase(due.id);
}

void Waiters::add(uint64_t id, std::unique_ptr<Waiter> waiter, base::Instant deadline, uint64_t cost) {
  VERIFY(deadlines_.empty() || deadlines_.back().at <= deadline);
  const bool fresh = waiting_.emplace(id, Waiting{std::move(waiter), deadline, cost}).second;
  VERIFY(fresh);
  total_cost_ += cost;
  deadlines_.push_back({deadline, id});
}

std::unique_ptr<Waiter> Waiters::take(uint64_t id, base::Instant* deadline) {
  const auto found = waiting_.find(id);
  if (found == waiting_.end()) return nullptr;
  std::unique_ptr<Waiter> waiter = std::move(found->second.waiter);
  if (deadline != nullptr) *deadline = found->second.deadline;
  total_cost_ -= found->second.cost;
  waiting_.erase(found);
  drop_finished();
  return waiter;
}

const Waiter* Waiters::find(uint64_t id) const {
  const auto found = waiting_.find(id);
  return found == waiting_.end() ? nullptr : found->second.waiter.get();
}

void Waiters::fail_all(const base::Status& status) {
  auto all = std::exchange(waiting_, {});
  total_cost_ = 0;
  for (const Deadline& due : std::exchange(deadlines_, {})) {
    if (const auto found = all.find(due.id); found != all.end()) found->second.waiter->done({status, 0, {}});
  }
}

void Waiters::drop_abandoned(const base::Status& status) {
  std::vector<uint64_t> abandoned;
  for (const Deadline& due : deadlines_) {
    if (const auto found = waiting_.find(due.id); found != waiting_.end() && found->second.waiter->abandoned()) {
      abandoned.push_back(due.id);
    }
  }
  for (const uint64_t id : abandoned) {
    if (std::unique_ptr<Waiter> waiter = take(id)) waiter->done({status, 0, {}});
  }
}

std::vector<uint64_t> Waiters::ids() const {
  std::vector<uint64_t> out;
  out.reserve(waiting_.size());
  for (const auto& [id, waiting] : waiting_) out.push_back(id);
  std::sort(out.begin(), out.end());
  return out;
}

void Waiters::drop_finished() {
  while (!deadlines_.empty() && !waiting_.contains(deadlines_.front().id)) deadlines_.pop_front();
}

}  // namespace member
