#include "member/replication/peer_messages.h"

#include <algorithm>
#include <tuple>

namespace member {

void EarlyAppends::hold(raft::Message append) {
  bytes_ += raft::payload_size(append.entries);
  const base::Index at = append.index;
  held_.emplace(at, std::move(append));
}

std::optional<raft::Message> EarlyAppends::take(base::Index last) {
  if (held_.empty() || held_.begin()->first > last) return std::nullopt;
  bytes_ -= raft::payload_size(held_.begin()->second.entries);
  return std::move(held_.extract(held_.begin()).mapped());
}

void put_appends_in_order(std::vector<raft::Message>& messages) {
  std::vector<raft::Message*> slots;
  for (raft::Message& message : messages) {
    if (message.type == raft::MessageType::kApp) slots.push_back(&message);
  }
  const auto before = [](const raft::Message& a, const raft::Message& b) {
    return std::tie(a.from, a.term, a.index) < std::tie(b.from, b.term, b.index);
  };
  if (std::is_sorted(slots.begin(), slots.end(), [&](const auto* a, const auto* b) { return before(*a, *b); })) return;
  std::vector<raft::Message> appends;
  appends.reserve(slots.size());
  for (raft::Message* slot : slots) appends.push_back(std::move(*slot));
  std::stable_sort(appends.begin(), appends.end(), before);
  for (size_t i = 0; i < slots.size(); ++i) *slots[i] = std::move(appends[i]);
}

}  // namespace member
