#include "client/undo/change_set.h"

#include <algorithm>

#include "client/stamp_text.h"

namespace client {

void ChangeSet::set_revisions(std::vector<Range> ranges) {
  std::ranges::sort(ranges, {}, &Range::first);
  ranges_.clear();
  for (Range range : ranges) {
    range.first = std::max<int64_t>(range.first, 2);
    if (range.first > range.last) continue;
    if (empty() || range.first > last()) ranges_.push_back(range);
    ranges_.back().last = std::max(last(), range.last);
  }
}

ChangeSet::Match ChangeSet::match(const KeyEvent& event) const {
  const auto range = std::ranges::lower_bound(ranges_, event.revision, {}, &Range::last);
  if (range == ranges_.end() || event.revision < range->first) return Match::kNo;
  if (only_deletes && event.kind != KeyEvent::Kind::kDeleted) return Match::kNo;
  const int64_t time = event.stamp->unix_ms();
  if (time != 0 && (time < since_ms.value_or(time) || time > until_ms.value_or(time))) return Match::kNo;
  const std::string name = author ? author_text(*event.stamp) : "";
  if (!name.empty() && name != author) return Match::kNo;
  return (author && name.empty()) || ((since_ms || until_ms) && time == 0) ? Match::kUnknown : Match::kYes;
}

}  // namespace client
