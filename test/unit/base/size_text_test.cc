#include "base/text/size_text.h"

#include <doctest/doctest.h>

TEST_CASE("size text: both sides of each rounding boundary") {
  struct Row {
    uint64_t bytes;
    std::string below, at;
  };
  for (const Row& row : {Row{1000, "999 B", "1.0 kB"},
                         {1050, "1.0 kB", "1.1 kB"},
                         {9950, "9.9 kB", "10 kB"},
                         {10'550, "10 kB", "11 kB"},
                         {11'450, "11 kB", "12 kB"},
                         {999'450, "999 kB", "1000 kB"},
                         {1'000'000, "1000 kB", "1.0 MB"},
                         {1'000'000'000'000'000, "1000 TB", "1.0 PB"}}) {
    CHECK(base::size_text(row.bytes - 1) == row.below);
    CHECK(base::size_text(row.bytes) == row.at);
  }
}
