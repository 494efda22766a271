// Which removals look like a forced start.
#include "recovery/removal.h"

#include <doctest/doctest.h>

TEST_CASE("removal: a forced start leaves less than a quorum of the known voters") {
  const base::NodeId a(1), b(2), c(3), d(4), earlier(9);
  CHECK(recovery::has_lost_quorum_of({a, b, c}, {b, c}));
  CHECK(recovery::has_lost_quorum_of({a, b}, {b}));
  CHECK_FALSE(recovery::has_lost_quorum_of({a, b, c}, {c, earlier}));
  CHECK_FALSE(recovery::has_lost_quorum_of({a, b, c, d}, {d}));
  CHECK_FALSE(recovery::has_lost_quorum_of({}, {a}));
}
