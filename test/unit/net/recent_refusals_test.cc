#include "net/tls/recent_refusals.h"

#include <doctest/doctest.h>

namespace net {

TEST_CASE("recent refusals: one for each host and reason, bounded, and soon forgotten") {
  RecentRefusals refusals;
  const base::Instant start{}, later = start + std::chrono::seconds(1);
  refusals.record("[::1]:1", "a\x1b\n", start);
  refusals.record("b:1", "b", start);
  refusals.record("b:2", "b", later);
  CHECK(refusals.list(later) == std::vector<std::string>{"from [::1]: a??", "from b: b"});
  CHECK(refusals.list(start + RecentRefusals::kRetention) == std::vector<std::string>{"from b: b"});
  for (char c = 'c'; c <= 'z'; ++c) refusals.record("c:1", std::string(1000, c), later);
  CHECK(refusals.list(later).size() == RecentRefusals::kRefusalsMax);
  CHECK(refusals.list(later).back().size() == RecentRefusals::kTextBytesMax);
}

}  // namespace net
