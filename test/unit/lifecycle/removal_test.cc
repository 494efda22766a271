// Which removals look like a forced start.
#include "lifecycle/removal.h"

#include <doctest/doctest.h>

TEST_CASE("removal: a forced start leaves less than a quorum of the known voters") {
  const base::NodeId a(1), b(2), c(3), d(4), earlier(9);
  CHECK(lifecycle::has_lost_quorum_of({a, b, c}, {b, c}));
  CHECK(lifecycle::has_lost_quorum_of({a, b}, {b}));
  CHECK_FALSE(lifecycle::has_lost_quorum_of({a, b, c}, {c, earlier}));
  CHECK_FALSE(lifecycle::has_lost_quorum_of({a, b, c, d}, {d}));
  CHECK_FALSE(lifecycle::has_lost_quorum_of({}, {a}));
}

TEST_CASE("removal: a forced start raises the term further than elections do") {
  const base::Term now(1'800'000'000);
  CHECK(lifecycle::has_term_of_forced_start(base::Term(7), now));
  CHECK(lifecycle::has_term_of_forced_start(now - 60, now));
  CHECK_FALSE(lifecycle::has_term_of_forced_start(now - 2, now));
  CHECK_FALSE(lifecycle::has_term_of_forced_start(base::Term(7), base::Term(700)));
}
