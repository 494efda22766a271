#include "mvcc/index/creation_order.h"

#include "fixture.h"

using mvcc::QueuePosition;

TEST_CASE("creation order: the first key under a prefix is the oldest, regardless of name and updates") {
  mvcc_test::Fixture fixture;
  CHECK(mvcc::first_created(fixture.store->index(), "l/") == nullptr);
  fixture.put("l", "beside");
  fixture.put("l/b", "1");
  fixture.put("l/a", "2");
  fixture.put("l/b", "3");
  fixture.put("l0", "behind");
  const auto first = [&] { return std::string(mvcc::first_created(fixture.store->index(), "l/")->key()); };
  CHECK(first() == "l/b");
  fixture.erase("l/b");
  CHECK(first() == "l/a");
  fixture.put("l/b", "4");  // now at the back of the queue
  CHECK(first() == "l/a");
}

TEST_CASE("creation order: a waiter waits only for keys that are ahead of it") {
  mvcc_test::Fixture fixture;
  const mvcc::KeyIndex& index = fixture.store->index();
  fixture.put("l/c", "");
  fixture.put("l/a", "");
  const int64_t own_revision = fixture.put("l/b", "");
  fixture.put("l/aa", "");
  QueuePosition place("l/", own_revision);
  const mvcc::KeyRecord* blocker = place.step(index);
  REQUIRE(blocker != nullptr);
  CHECK(blocker->key() == "l/a");
  CHECK(place.step(index) == blocker);  // until it is deleted
  fixture.erase("l/a");
  blocker = place.step(index);
  REQUIRE(blocker != nullptr);
  CHECK(blocker->key() == "l/c");
  fixture.put("l/a", "");  // recreated, so it is behind the waiter
  fixture.erase("l/c");
  CHECK(place.step(index) == nullptr);
  CHECK(place.at_front());
}

TEST_CASE("creation order: a long queue is scanned in steps") {
  mvcc_test::Fixture fixture;
  const int64_t own_revision = fixture.put("l/0", "");
  for (int i = 100; i < 200; ++i) fixture.put("l/" + std::to_string(i), "");
  QueuePosition place("l/", own_revision);
  int steps = 0;
  while (!place.at_front()) {
    CHECK(place.step(fixture.store->index(), 10) == nullptr);
    REQUIRE(++steps < 20);
  }
  CHECK(steps == 11);
}
