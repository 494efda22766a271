#include "base/text/percent.h"

#include <doctest/doctest.h>

namespace base {

TEST_CASE("percent: only the unreserved characters of RFC 3986 stay") {
  CHECK(percent_encoded("azAZ09-_.~") == "azAZ09-_.~");
  CHECK(percent_encoded("a b+c/%é") == "a%20b%2Bc%2F%25%C3%A9");
  CHECK(percent_encoded(std::string_view("/\0:", 3), "/") == "/%00%3A");
}

TEST_CASE("percent: escapes are decoded once, and malformed ones are kept") {
  CHECK(percent_decoded("%c3%A9+%2541%2f") == "é+%41/");
  for (const char* malformed : {"%", "a%4", "%zz", "%+1", "%-1", "% 1", "%0x", "%%"})
    CHECK(percent_decoded(malformed) == malformed);
}

}  // namespace base
