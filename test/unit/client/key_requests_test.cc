#include "client/key_requests.h"

#include <doctest/doctest.h>

namespace client {

TEST_CASE("key requests: a prefix ends as in clientv3.GetPrefixRangeEnd") {
  const std::string unbounded(1, '\0');
  CHECK(prefix_range_end("a/") == "a0");
  CHECK(prefix_range_end("a\x7f") == "a\x80");
  CHECK(prefix_range_end("a\xff\xff") == "b");
  CHECK(prefix_range_end("\xff") == unbounded);
  etcdserverpb::RangeRequest all;
  set_prefix("", all);
  CHECK(all.key() == unbounded);
  CHECK(all.range_end() == unbounded);
}

TEST_CASE("key requests: a page has about 4 MiB, and at least one key") {
  const auto keys_after = [](size_t value_bytes) {
    etcdserverpb::RangeResponse last;
    last.add_kvs()->set_value(std::string(value_bytes, 'v'));
    return keys_per_page(last, 1000);
  };
  CHECK(keys_after(10) == 1000);
  CHECK(keys_after(400'000) == 10);
  CHECK(keys_after(5'000'000) == 1);
}

}  // namespace client
