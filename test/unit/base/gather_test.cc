#include "base/gather.h"

#include <doctest/doctest.h>

#include <memory>
#include <vector>

namespace gather_test {
namespace {

using Numbers = std::vector<int>;

TEST_CASE("gather: the results are in the order of the items, whichever comes first") {
  std::vector<base::Reply<int>> replies;
  std::vector<Numbers> results;
  const auto start = [&replies](int item, const base::Reply<int>& reply) { item == 2 ? reply(20) : replies.push_back(reply); };
  base::gather<int>(Numbers{1, 2, 3}, start, [&results](const Numbers& all) { results.push_back(all); });
  REQUIRE(replies.size() == 2);
  replies[1](30);
  CHECK(results.empty());
  replies[0](10);
  CHECK(results == std::vector<Numbers>{{10, 20, 30}});
}

TEST_CASE("gather: it finishes once if all replies come at once, or if there is nothing to do") {
  for (const Numbers& items : {Numbers{}, Numbers{1}, Numbers{1, 2}}) {
    std::vector<Numbers> results;
    const auto start = [](int item, const base::Reply<int>& reply) { reply(item); };
    base::gather<int>(items, start, [&results](const Numbers& all) { results.push_back(all); });
    CHECK(results == std::vector<Numbers>{items});
  }
}

TEST_CASE("gather: if a reply is dropped, the callback is released without being called") {
  const auto calls = std::make_shared<int>(0);
  const auto start = [](int item, const base::Reply<int>& reply) {
    if (item == 1) reply(item);
  };
  base::gather<int>(Numbers{1, 2}, start, [calls](const Numbers&) { ++*calls; });
  CHECK(*calls == 0);
  CHECK(calls.use_count() == 1);
}

}  // namespace
}  // namespace gather_test
