#include "base/text/clean_path.h"

#include <doctest/doctest.h>

#include <utility>

namespace base {

TEST_CASE("clean path: the rules of Go's path.Clean, below the root") {
  using Row = std::pair<const char*, const char*>;
  for (const Row& row : {Row{"", "/"}, Row{"a//b/", "/a/b"}, Row{"/a/./b/.", "/a/b"}, Row{"/a/b/../c", "/a/c"},
                         Row{"/../a/../../b", "/b"}, Row{"a/..", "/"}, Row{"/.../..a", "/.../..a"}}) {
    CHECK(clean_path(row.first) == row.second);
  }
}

}  // namespace base
