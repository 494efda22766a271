#include "client/page_cursor.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <string>
#include <vector>

namespace {

struct PagedRead {
  std::vector<std::string> keys;
  int64_t counted = 0, requests = 0;
};

// Reads the sorted keys below `end` from a server that counts each range.
PagedRead read_in_pages(const std::vector<std::string>& keys, const std::string& end) {
  constexpr int64_t kPageKeys = 1000;
  const std::string open(1, '\0');
  etcdserverpb::RangeRequest request;
  request.set_key(open);
  request.set_range_end(end);
  PagedRead read;
  client::PageCursor cursor(end);
  for (bool more = true; more; ++read.requests) {
    const bool is_open = request.range_end() == open;
    REQUIRE((is_open || request.key() < request.range_end()));  // With authentication, an empty range is refused.
    const auto first = std::ranges::lower_bound(keys, request.key());
    etcdserverpb::RangeResponse page;
    page.set_count((is_open ? keys.end() : std::ranges::lower_bound(keys, request.range_end())) - first);
    page.set_more(page.count() > kPageKeys);
    for (auto key = first; key != first + std::min(page.count(), kPageKeys); ++key) {
      page.add_kvs()->set_key(*key);
      read.keys.push_back(*key);
    }
    read.counted += page.count();
    more = cursor.advance(page, request);
  }
  return read;
}

}  // namespace

TEST_CASE("page cursor: each key is read once, and few are counted") {
  constexpr int kKeys = 600'000;
  std::vector<std::string> keys{"a", "b\xff", "c", "\xff\xff"};
  for (int i = 0; i < kKeys; ++i) keys.push_back((i % 3 == 0 ? "b\xff\xff/" : "b/folder/") + std::to_string(i));
  std::ranges::sort(keys);
  for (const std::string& end : {std::string(1, '\0'), std::string("b\xff\xff/555")}) {
    const PagedRead read = read_in_pages(keys, end);
    CHECK(read.keys == std::vector(keys.begin(), end[0] == '\0' ? keys.end() : std::ranges::lower_bound(keys, end)));
    CHECK(read.counted < 50 * kKeys);  // 300 times with a fixed range end
    CHECK(read.requests < 1000);
  }
}

TEST_CASE("page cursor: a short range takes no additional request") {
  std::vector<std::string> keys;
  for (int i = 10'000; i < 30'000; ++i) keys.push_back(std::to_string(i));
  CHECK(read_in_pages(keys, "9").requests == 20);
}
