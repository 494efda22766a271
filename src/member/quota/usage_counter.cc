#include "member/quota/usage_counter.h"

#include "base/verify.h"

namespace member {

size_t UsageCounter::count(const mvcc::KeyIndex& index, size_t versions_max) {
  VERIFY(!is_complete_);
  size_t visited = 0;
  for (mvcc::KeyIndex::Cursor at = index.lower_bound(next_); at.valid(); at.next()) {
    const mvcc::KeyRecord& record = at.record();
    if (!record.key().starts_with(prefix_)) break;
    if (visited >= versions_max) {
      next_ = record.key();
      return visited;
    }
    usage_ += Usage::of(record);
    visited += record.versions();
  }
  is_complete_ = true;
  return visited;
}

void UsageCounter::on_change(std::string_view key, const Usage& change) {
  if (!is_complete_ && key >= next_) return;  // The walk will see the result.
  usage_ += change;
  VERIFY(usage_.keys >= 0 && usage_.live_bytes >= 0 && usage_.bytes >= usage_.live_bytes);
}

}  // namespace member
