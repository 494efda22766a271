#include "member/quota/write_budget.h"

#include <doctest/doctest.h>

namespace member {

TEST_CASE("write budget: it holds one second's worth, and a larger write needs all of it") {
  const auto at = [](int ms) { return base::Instant(std::chrono::milliseconds(ms)); };
  WriteBudget budget(1000, at(0));
  CHECK(budget.allows(5000, 0, at(0)));
  CHECK(budget.allows(400, 600, at(60'000)));
  CHECK_FALSE(budget.allows(401, 600, at(60'000)));
  budget.charge(1000, 0, at(60'000));
  CHECK(budget.allows(500, 0, at(60'500)));
  CHECK_FALSE(budget.allows(501, 0, at(60'500)));
  CHECK_FALSE(budget.allows(5000, 0, at(60'999)));
}

TEST_CASE("write budget: own writes are paid off in full, and those of a replay within two seconds") {
  const auto at = [](int seconds) { return base::Instant(std::chrono::seconds(seconds)); };
  WriteBudget own(1000, at(0)), replayed(1000, at(0));
  own.charge(5000, 5000, at(0));
  CHECK_FALSE(own.allows(1, 0, at(4)));
  CHECK(own.allows(1000, 0, at(5)));
  replayed.charge(1'000'000, 0, at(0));
  CHECK_FALSE(replayed.allows(1, 0, at(1)));
  CHECK(replayed.allows(1000, 0, at(2)));
}

}  // namespace member
