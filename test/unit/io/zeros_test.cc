#include "io/zeros.h"

#include <doctest/doctest.h>

#include <string>

TEST_CASE("zeros: any other byte is noticed, wherever it is") {
  for (size_t size = 0; size < 70; ++size) {
    CHECK(io::is_all_zeros(std::string(size, '\0')));
    CHECK_FALSE(io::is_all_zeros(std::string(size + 1, 'x')));
    for (size_t at = 0; at < size; ++at) {
      std::string bytes(size, '\0');
      bytes[at] = 1;
      REQUIRE_FALSE(io::is_all_zeros(bytes));
    }
  }
}
