#include "cli/suggest.h"

#include <doctest/doctest.h>

#include <utility>
#include <vector>

namespace cli {

TEST_CASE("suggest: the Levenshtein distance ignores case") {
  CHECK(edit_distance("kitten", "sitting") == 3);
  CHECK(edit_distance("flaw", "lawn") == 2);
  CHECK(edit_distance("", "abc") == 3);
  CHECK(edit_distance("Name", "nAME") == 0);
}

TEST_CASE("suggest: two edits are allowed, or one in a short word") {
  const std::vector<std::string> words{"get", "members", "member", "w"};
  using Row = std::pair<const char*, const char*>;
  for (const Row& row : {Row{"gt", "get"}, Row{"gte", "get"}, Row{"gut", "get"}, Row{"gum", ""}, Row{"membr", "member"},
                         Row{"mambar", "member"}, Row{"mambax", ""}, Row{"x", ""}, Row{"", ""}}) {
    CHECK(closest_match(row.first, words) == row.second);
  }
}

}  // namespace cli
