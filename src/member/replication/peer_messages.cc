#include "member/replication/peer_messages.h"

#include <algorithm>
#include <tuple>

namespace member {

wire::RaftMessage to_wire(raft::Message&& from) {
  wire::RaftMessage to;
  to.type = static_cast<wire::RaftMessageType>(from.type);
  to.reject = from.reject;
  to.to = from.to;
  to.from = from.from;
  to.term = from.term;
  to.log_term = from.log_term;
  to.index = from.index;
  to.commit = from.commit;
  to.reject_hint = from.reject_hint;
  to.vote = from.vote;
  to.context = std::move(from.context);
  to.entries.reserve(from.entries.size());
  for (raft::Entry& entry : from.entries) {
    to.entries.push_back({static_cast<uint32_t>(entry.type), entry.term, entry.index, std::move(entry.data)});
  }
  if (from.snapshot != nullptr && !from.snapshot->empty()) {
    auto snapshot = std::make_shared<wire::RaftSnapshot>();
    snapshot->data = from.snapshot->data;
    snapshot->index = from.snapshot->index;
    snapshot->term = from.snapshot->term;
    snapshot->conf_state = from.snapshot->conf_state;
    to.snapshot = std::move(snapshot);
  }
  return to;
}

// Nobody counts this far; beside the end of the numbers, one more than the last is none.
constexpr uint64_t kNumberMax = uint64_t{1} << 62;

bool sensible(const wire::RaftMessage& m) {
  const auto within = [](auto... numbers) { return ((numbers.value() <= kNumberMax) && ...); };
  if (!within(m.term, m.log_term, m.index, m.commit, m.reject_hint)) return false;
  if (m.snapshot != nullptr && !within(m.snapshot->index, m.snapshot->term)) return false;
  return std::all_of(m.entries.begin(), m.entries.end(),
                     [&](const wire::RaftEntry& entry) { return within(entry.term, entry.index); });
}

std::optional<raft::Message> from_wire(wire::RaftMessage&& from) {
  const auto type = static_cast<uint32_t>(from.type);
  if (type >= static_cast<uint32_t>(raft::kMessageTypes) || raft::is_local(static_cast<raft::MessageType>(type)) ||
      raft::is_local_target(from.from) || !sensible(from)) {
    return std::nullopt;
  }
  raft::Message to;
  to.type = static_cast<raft::MessageType>(type);
  to.reject = from.reject;
  to.to = from.to;
  to.from = from.from;
  to.term = from.term;
  to.log_term = from.log_term;
  to.index = from.index;
  to.commit = from.commit;
  to.reject_hint = from.reject_hint;
  to.vote = from.vote;
  to.context = std::move(from.context);
  to.entries.reserve(from.entries.size());
  for (wire::RaftEntry& entry : from.entries) {
    if (entry.type > static_cast<uint32_t>(raft::EntryType::kConfChangeV2)) return std::nullopt;
    to.entries.push_back({static_cast<raft::EntryType>(entry.type), entry.term, entry.index, std::move(entry.data)});
  }
  if (from.snapshot != nullptr) {
    auto snapshot = std::make_shared<raft::Snapshot>();
    snapshot->data = from.snapshot->data;
    snapshot->index = from.snapshot->index;
    snapshot->term = from.snapshot->term;
    snapshot->conf_state = from.snapshot->conf_state;
    to.snapshot = std::move(snapshot);
  }
  return to;
}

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

void put_appends_in_order(std::vector<wire::RaftMessage>& messages) {
  std::vector<wire::RaftMessage*> places;
  for (wire::RaftMessage& message : messages) {
    if (message.type == wire::RaftMessageType::kApp) places.push_back(&message);
  }
  const auto before = [](const wire::RaftMessage& a, const wire::RaftMessage& b) {
    return std::tie(a.from, a.term, a.index) < std::tie(b.from, b.term, b.index);
  };
  if (std::is_sorted(places.begin(), places.end(), [&](const auto* a, const auto* b) { return before(*a, *b); })) return;
  std::vector<wire::RaftMessage> appends;
  appends.reserve(places.size());
  for (wire::RaftMessage* place : places) appends.push_back(std::move(*place));
  std::stable_sort(appends.begin(), appends.end(), before);
  for (size_t i = 0; i < places.size(); ++i) *places[i] = std::move(appends[i]);
}

}  // namespace member
