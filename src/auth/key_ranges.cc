#include "auth/key_ranges.h"

#include <algorithm>
#include <cstring>
#include <utility>

namespace auth {
namespace {

constexpr std::string_view kOpenEnd("\0", 1);

// Half-open; an empty end is the end of all keys.
struct Interval {
  std::string_view begin;
  std::string end;
  bool ends_before(std::string_view key) const { return !end.empty() && end < key; }
};

// Equivalent to a < b, which does a slower three-way comparison.
bool is_less(std::string_view a, std::string_view b) {
  const int order = std::memcmp(a.data(), b.data(), std::min(a.size(), b.size()));
  return order != 0 ? order < 0 : a.size() < b.size();
}

}  // namespace

KeyRanges::KeyRanges(const std::vector<KeyRange>& granted) {
  std::vector<Interval> intervals;
  intervals.reserve(granted.size());
  for (const KeyRange& range : granted) {
    if (range.key.empty()) continue;
    if (range.range_end.empty()) {
      intervals.push_back({range.key, std::string(range.key) + '\0'});
    } else if (range.range_end == kOpenEnd) {
      intervals.push_back({range.key, ""});
    } else if (range.key < range.range_end) {
      intervals.push_back({range.key, std::string(range.range_end)});
    }
  }
  std::sort(intervals.begin(), intervals.end(), [](const Interval& a, const Interval& b) { return a.begin < b.begin; });
  size_t merged = 0;
  for (Interval& next : intervals) {
    if (merged > 0 && !intervals[merged - 1].ends_before(next.begin)) {
      Interval& last = intervals[merged - 1];
      if (!last.end.empty() && (next.end.empty() || last.end < next.end)) last.end = std::move(next.end);
    } else {
      if (&intervals[merged] != &next) intervals[merged] = std::move(next);
      ++merged;
    }
  }
  intervals.resize(merged);
  size_t bytes = 0;
  for (const Interval& interval : intervals) bytes += interval.begin.size() + interval.end.size();
  bytes_.reserve(bytes);
  spans_.reserve(merged);
  for (const Interval& interval : intervals) {
    spans_.push_back({bytes_.size(), static_cast<uint32_t>(interval.begin.size()), static_cast<uint32_t>(interval.end.size())});
    bytes_.append(interval.begin).append(interval.end);
  }
}

bool KeyRanges::contains(const KeyRange& requested) const {
  if (requested.key.empty()) return false;
  // The last interval that begins at or before the key.
  const auto after = std::upper_bound(spans_.begin(), spans_.end(), requested.key,
                                      [this](std::string_view key, const Span& span) { return is_less(key, begin(span)); });
  if (after == spans_.begin()) return false;
  const std::string_view limit = end(after[-1]);
  if (limit.empty()) return true;
  if (!is_less(requested.key, limit)) return false;
  return requested.range_end.empty() || (requested.range_end != kOpenEnd && !is_less(limit, requested.range_end));
}

std::optional<KeyRanges::Part> KeyRanges::next(std::string_view key) const {
  const auto after = std::upper_bound(spans_.begin(), spans_.end(), key,
                                      [this](std::string_view target, const Span& span) { return target < begin(span); });
  if (after != spans_.begin() && (end(after[-1]).empty() || key < end(after[-1]))) return Part{key, end(after[-1])};
  if (after == spans_.end()) return std::nullopt;
  return Part{begin(*after), end(*after)};
}

bool KeyRanges::contains_all(const KeyRanges& other) const {
  return std::ranges::all_of(other.spans_, [&](const Span& span) {
    return contains({other.begin(span), span.end_bytes == 0 ? kOpenEnd : other.end(span)});
  });
}

}  // namespace auth
