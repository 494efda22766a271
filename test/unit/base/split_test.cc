#include "base/text/split.h"

#include <doctest/doctest.h>

namespace {

TEST_CASE("split: n separators make n + 1 parts, also in a view of nothing") {
  using Parts = std::vector<std::string>;
  CHECK(base::split(std::string_view(), ',') == Parts{""});
  CHECK(base::split(",a,,b,", ',') == Parts{"", "a", "", "b", ""});
  CHECK(base::split(std::string_view("a\0b", 3), '\0') == Parts{"a", "b"});
}

}  // namespace
