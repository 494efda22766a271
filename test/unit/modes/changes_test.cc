#include "modes/ctl/print/changes.h"

#include <doctest/doctest.h>

namespace ctl {

TEST_CASE("changes: values are shown in readable form") {
  using Lines = std::vector<std::string>;
  CHECK(readable_lines("a\nb\x1b") == Lines{"a", "b\\x1b"});
  CHECK(readable_lines(R"({"a":[1,{}],"b\"]":1.0})") ==
        Lines{"{", "  \"a\": [", "    1,", "    {}", "  ],", "  \"b\\\"]\": 1.0", "}"});
  CHECK(readable_lines(std::string("k8s\0\x0a\x04\x0a\x02v1\x18\x07", 12)) == Lines{"1 {", "  1: \"v1\"", "}", "3: 7"});
  CHECK(readable_lines("{no json}") == Lines{"{no json}"});
  CHECK(readable_lines(std::string(33, '\xff')) == Lines{std::string(64, 'f'), "ff"});
  CHECK(readable_lines(std::string(100'000, '[') + std::string(100'000, ']')).size() == 199'999);
}

TEST_CASE("changes: a diff has two lines of context") {
  const std::string before = "1\n2\n3\n4\n5\n6\n7", after = "1\n2\n3\n4\nfive\n6\n7\n8";
  CHECK(change_text("k", &before, &after, false) ==
        "~ k\n    ...\n      3\n      4\n    - 5\n    + five\n      6\n      7\n    + 8\n");
  CHECK(change_text("k", nullptr, &after, false).starts_with("+ k\n    + 1\n"));
  CHECK(change_text("k", &before, nullptr, true).starts_with("\x1b[31m- k\x1b[0m\n    \x1b[31m- 1\x1b[0m\n"));
  CHECK(change_text("k", &before, &before, false) == "~ k\n");
}

}  // namespace ctl
