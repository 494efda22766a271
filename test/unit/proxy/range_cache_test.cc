#include "proxy/grpc/range_cache.h"

#include <doctest/doctest.h>

TEST_CASE("proxy: range overlap") {
  using namespace std::string_view_literals;
  struct Row {
    const char* rule;
    std::string_view key, range_end, other, other_end;
    bool overlap;
  };
  for (const Row& row :
       {Row{"one key and itself", "a", "", "a", "", true}, Row{"one key and another", "a", "", "b", "", false},
        Row{"a key at the begin", "a", "", "a", "c", true}, Row{"a key at the end", "c", "", "a", "c", false},
        Row{"a key inside", "b", "", "a", "c", true}, Row{"next to each other", "a", "b", "b", "c", false},
        Row{"one over the other", "a", "c", "b", "d", true}, Row{"an open end", "z", "", "b", "\0"sv, true},
        Row{"before an open end", "a", "", "b", "\0"sv, false}, Row{"two open ends", "x", "\0"sv, "b", "\0"sv, true},
        Row{"a key right behind another", "a\0"sv, "", "a", "", false}}) {
    CAPTURE(row.rule);
    CHECK(proxy::grpc::ranges_meet(row.key, row.range_end, row.other, row.other_end) == row.overlap);
    CHECK(proxy::grpc::ranges_meet(row.other, row.other_end, row.key, row.range_end) == row.overlap);
  }
}
