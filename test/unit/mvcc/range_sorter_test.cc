// The selection of the best pairs against a complete sort in Go's order.
#include "mvcc/range_sorter.h"

#include <doctest/doctest.h>

#include <numeric>

#include "base/rng.h"
#include "base/sort_as_go.h"
#include "mvcc/store.h"

namespace sorter_test {
namespace {

struct Run {
  std::vector<int64_t> order;  // positions in the input
  size_t passes = 0, pairs_held = 0, loads = 0;
  bool more = false;
};

Run sort_values(const std::vector<std::string>& values, int64_t limit, bool descending) {
  wire::RangeRequest request;
  request.sort_target = wire::SortTarget::kValue;
  request.sort_order = descending ? wire::SortOrder::kDescend : wire::SortOrder::kAscend;
  request.limit = limit;
  const auto load = [&values](const mvcc::SortedPair& pair) {
    return std::make_shared<const std::string>(
        wire::encode(wire::KeyValue{"k", 0, 0, 0, values[static_cast<size_t>(pair.version.main)], 0}));
  };
  Run run;
  const auto load_again = [&](const mvcc::SortedPair& pair) {
    ++run.loads;
    return load(pair);
  };
  mvcc::RangeSorter sorter(request, values.size(), mvcc::Options().sorted_value_bytes_max, load_again);
  for (bool is_final = false; !is_final; is_final = *sorter.finish()) {
    ++run.passes;
    for (size_t i = 0; i < values.size(); ++i) {
      const mvcc::Version version = mvcc::make_version({static_cast<int64_t>(i), 0}, 1, false, false);
      sorter.add(nullptr, {version, 0, 0}, 1, load({version, nullptr}));
      if (i % 50 == 49 || i + 1 == values.size()) REQUIRE(sorter.process_added().ok());
    }
    run.pairs_held = sorter.pairs_held_for_test();
  }
  const mvcc::RangeSorter::Sorted sorted = sorter.result();
  for (const mvcc::SortedPair& pair : sorted.pairs) run.order.push_back(pair.version.main);
  run.more = sorted.more;
  return run;
}

std::vector<int64_t> reference_sort(const std::vector<std::string>& values, int64_t limit, bool descending) {
  std::vector<int64_t> order(values.size());
  std::iota(order.begin(), order.end(), 0);
  base::sort_as_go(order, [&](int64_t a, int64_t b) {
    return values[static_cast<size_t>(descending ? b : a)] < values[static_cast<size_t>(descending ? a : b)];
  });
  if (limit > 0) order.resize(std::min(order.size(), static_cast<size_t>(limit)));
  return order;
}

TEST_CASE("range sorter: any limit gives the start of the complete order, equal values included") {
  base::Rng rng(11);
  for (int round = 0; round < 400; ++round) {
    CAPTURE(round);
    // Values around the length of the inline prefix, and with zero bytes, which also pad that prefix.
    const std::string common(rng.one_in(2) ? 0 : 13 + rng.below(6), 'p');
    const uint64_t different = 1 + rng.below(rng.one_in(2) ? 5 : 2000);
    std::vector<std::string> values(rng.below(300));
    for (std::string& value : values) value = common + std::to_string(rng.below(different)) + std::string(rng.below(2), '\0');
    if (rng.one_in(4)) std::sort(values.begin(), values.end());
    const auto limit = static_cast<int64_t>(rng.below(rng.one_in(2) ? 5 : 320));
    const bool descending = rng.one_in(2);
    const Run run = sort_values(values, limit, descending);
    REQUIRE(run.order == reference_sort(values, limit, descending));
    CHECK(run.more == (run.order.size() < values.size()));
  }
}

TEST_CASE("range sorter: values that share prefixes of any length sort as in Go") {
  base::Rng rng(12);
  for (int round = 0; round < 200; ++round) {
    CAPTURE(round);
    // Each value is a prefix of an earlier one, with a new end.
    std::vector<std::string> values{""};
    while (values.size() < 150) {
      std::string value = values[rng.below(values.size())];
      if (rng.one_in(2)) value.resize(rng.below(value.size() + 1));
      value.append(rng.below(rng.one_in(3) ? 90 : 14), std::string_view("\0a\xff", 3)[rng.below(3)]);
      values.push_back(std::move(value));
    }
    std::swap(values.front(), values[rng.below(values.size())]);
    const auto limit = static_cast<int64_t>(rng.one_in(2) ? 0 : rng.below(160));
    const bool descending = rng.one_in(2);
    REQUIRE(sort_values(values, limit, descending).order == reference_sort(values, limit, descending));
  }
}

TEST_CASE("range sorter: long values that begin alike are read again at most about once") {
  const std::string rest(20'000, 'x');
  for (const size_t kinds : {1, 5}) {
    std::vector<std::string> values;
    for (size_t i = 0; i < 2000; ++i) {
      values.push_back(std::to_string(i % kinds) + std::string(100, 'p') + std::to_string(i * 7919 % 2000) + rest);
    }
    const Run run = sort_values(values, 0, false);
    CHECK(run.order == reference_sort(values, 0, false));
    CHECK(run.loads <= (kinds == 1 ? 0 : values.size()));
  }
}

TEST_CASE("range sorter: values of which the middle one always differs first are read a few times each") {
  constexpr size_t kValues = 2000, kBytes = 16 * kValues;
  std::vector<std::string> values{"other"};
  for (size_t i = 0; i < kValues; ++i) {
    values.emplace_back(kBytes, 'a')[16 * (i < kValues / 2 ? kValues - 1 - 2 * i : 2 * i - kValues)] = 'b';
  }
  const Run run = sort_values(values, 0, false);
  CHECK(run.order == reference_sort(values, 0, false));
  CHECK(run.loads < 10 * kValues);
}

TEST_CASE("range sorter: a limit keeps only the best pairs if they differ, or if the input is in order") {
  std::vector<std::string> distinct, equal(1000, "same");
  for (size_t i = 0; i < 1000; ++i) distinct.push_back(std::to_string(i * 7919 % 1000));
  for (const std::vector<std::string>* values : {&distinct, &equal}) {
    for (const bool descending : {false, true}) {
      const Run run = sort_values(*values, 3, descending);
      CHECK(run.passes == 1);
      CHECK(run.pairs_held == 4);
    }
  }
}

TEST_CASE("range sorter: values beyond the memory bound are read again") {
  std::vector<std::string> values;
  for (size_t i = 0; i < 14; ++i) {
    values.push_back(std::string(mvcc::Options().sorted_value_bytes_max / 10, 'v') + std::to_string(i * 5 % 14));
  }
  for (const int64_t limit : {0, 11}) CHECK(sort_values(values, limit, true).order == reference_sort(values, limit, true));
}

}  // namespace
}  // namespace sorter_test
