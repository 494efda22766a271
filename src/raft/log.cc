#include "raft/log.h"

#include <algorithm>
#include <cstddef>
#include <utility>

#include "base/verify.h"

namespace raft {

EntryId Log::last() const { return entries_.empty() ? start_ : EntryId{entries_.back().term, entries_.back().index}; }

std::optional<Term> Log::term(Index index) const {
  if (index < start_.index || index > last_index()) return std::nullopt;
  return index == start_.index ? start_.term : at(index).term;
}

const Entry& Log::at(Index index) const {
  VERIFY(first_index() <= index && index <= last_index());
  return entries_[index - first_index()];
}

std::vector<Entry> Log::slice(Index begin, Index end, uint64_t bytes_max) const {
  if (begin == end) return {};
  VERIFY(first_index() <= begin && begin < end && end <= last_index() + 1);
  const auto first = entries_.begin() + static_cast<ptrdiff_t>(begin - first_index());
  const auto limit = first + static_cast<ptrdiff_t>(end - begin);
  uint64_t bytes = encoded_size(*first);
  for (auto entry = first + 1; entry != limit; ++entry) {
    bytes += encoded_size(*entry);
    if (bytes > bytes_max) return {first, entry};
  }
  return {first, limit};
}

EntryId Log::last_possible_match(EntryId theirs) const {
  if (theirs.index < start_.index) return {Term{}, theirs.index};
  if (theirs.term < start_.term) return {Term{}, start_.index - 1};
  const auto could_match = [&](const Entry& entry) { return entry.index <= theirs.index && entry.term <= theirs.term; };
  const auto end = std::ranges::partition_point(entries_, could_match);
  const Index index = start_.index + static_cast<uint64_t>(end - entries_.begin());
  return {*term(index), index};
}

void Log::append(Entry entry) {
  VERIFY(entry.index == last_index() + 1);
  size_bytes_ += encoded_size(entry);
  entries_.push_back(std::move(entry));
}

void Log::truncate_after(Index last) {
  VERIFY(term(last).has_value());
  while (last_index() > last) {
    size_bytes_ -= encoded_size(entries_.back());
    entries_.pop_back();
  }
}

void Log::compact(Index last) {
  VERIFY(last <= last_index());
  while (start_.index < last) {
    const Entry& oldest = entries_.front();
    start_ = {oldest.term, oldest.index};
    size_bytes_ -= encoded_size(oldest);
    entries_.pop_front();
  }
}

}  // namespace raft
