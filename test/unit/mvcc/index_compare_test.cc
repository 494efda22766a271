// The comparison of an index with the rows accepts equal ones and names each kind of difference.
#include "mvcc/index/index_compare.h"

#include "fixture.h"

namespace {

std::string difference(const mvcc_test::Fixture& fixture, const mvcc::LeaseOfKey& lease_of = nullptr) {
  return std::string(mvcc::compare_with_rows_for_test(*fixture.store, lease_of).text());
}

}  // namespace

TEST_CASE("index compare: a store equals its rows at every step of a compaction") {
  mvcc::Options options;
  options.compaction_batch_rows = 7;
  mvcc_test::Fixture fixture(nullptr, nullptr, options);
  for (int i = 0; i < 900; ++i) {
    const std::string key = "key" + std::to_string(i % 300);
    i % 7 == 0 ? fixture.erase(key) : fixture.put(key, "value");
  }
  REQUIRE(fixture.store->compact(700).ok());
  const auto task = fixture.store->next_compaction();
  for (bool done = false; !done;) {
    if (task->wants_read()) task->read();
    done = task->step();
    REQUIRE(difference(fixture) == "");
  }
}

TEST_CASE("index compare: each kind of difference is named") {
  mvcc_test::Fixture fixture;
  fixture.put("a", "1");
  fixture.put("b", "1", 7);
  fixture.put("c", "1");
  const auto put_row = [&](mvcc::Revision revision, const wire::KeyValue& pair) {
    fixture.backend->put(mvcc::RowKey(revision, false).view(), wire::encode(pair));
  };
  std::string expected;
  mvcc::LeaseOfKey lease_of = [](std::string_view key) { return key == "b" ? 7 : 0; };
  REQUIRE(difference(fixture, lease_of) == "");
  SUBCASE("a key that the rows lack") {
    fixture.backend->erase(mvcc::RowKey({2, 0}, false).view());
    expected = "key \"a\": the index has a put at 2/0";
  }
  SUBCASE("a key that the index lacks") {
    put_row({4, 1}, {"d", 4, 4, 1, "1", 0});
    expected = "key \"d\": the index has none";
  }
  SUBCASE("another create revision") {
    put_row({4, 0}, {"c", 3, 4, 1, "1", 0});
    expected = "created at 3";
  }
  SUBCASE("another current revision") {
    put_row({5, 0}, {"d", 5, 5, 1, "1", 0});
    expected = "revisions: the index has current 4";
  }
  SUBCASE("another lease") {
    lease_of = [](std::string_view) { return 0; };
    expected = "key \"b\": the index has lease 0, the rows have lease 7";
  }
  const std::string found = difference(fixture, lease_of);
  CHECK_MESSAGE(found.find(expected) != std::string::npos, found);
}
