#include "client/page_cursor.h"

#include <algorithm>
#include <cstdint>

#include "base/text/prefix.h"

namespace client {
namespace {

constexpr int64_t kCountedKeysMax = 50'000;  // take about as long as a large page takes to read

}  // namespace

bool PageCursor::advance(const etcdserverpb::RangeResponse& page, etcdserverpb::RangeRequest& request) {
  if (!page.kvs().empty()) shortening_ = 1;
  if (page.more() && !page.kvs().empty()) {
    const std::string &first = page.kvs(0).key(), &last = page.kvs().rbegin()->key();
    request.set_key(last + '\0');
    if (page.count() > kCountedKeysMax) prefix_.assign(first.begin(), std::ranges::mismatch(first, last).in1);
  } else {
    if (request.range_end() == end_) return false;
    request.set_key(request.range_end());
    // Prefixes that differ only in a tail of 0xff have the same end.
    for (; range_end() == request.key(); shortening_ *= 2)
      prefix_.resize(prefix_.size() - std::min(shortening_, prefix_.size()));
  }
  request.set_range_end(range_end());
  return true;
}

std::string PageCursor::range_end() const {
  const std::string end = base::end_of_prefix(prefix_);
  const bool is_open = end_ == std::string(1, '\0');
  return !end.empty() && (is_open || end < end_) ? end : end_;
}

}  // namespace client
