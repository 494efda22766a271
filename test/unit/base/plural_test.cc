#include "base/text/plural.h"

#include <doctest/doctest.h>

TEST_CASE("plural: only a count of one takes the singular") {
  CHECK(base::pluralize(0, "key") == "0 keys");
  CHECK(base::pluralize(1, "key") == "1 key");
  CHECK(base::pluralize(1, "key is", "keys are") == "1 key is");
  CHECK(base::pluralize(2, "key is", "keys are") == "2 keys are");
}
