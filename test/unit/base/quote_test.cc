#include "base/text/quote.h"

#include <doctest/doctest.h>

TEST_CASE("quote: text is quoted as by Go's %q") {
  using base::flags::quote;
  CHECK(quote("a\"b\\c") == R"("a\"b\\c")");
  CHECK(quote("\a\b\t\n\v\f\r") == R"("\a\b\t\n\v\f\r")");
  CHECK(quote(std::string_view("\0\x01\x7f", 3)) == R"("\x00\x01\x7f")");
  CHECK(quote("\xff\xc3\xa9\xc2\x85") == "\"\\xff\xc3\xa9\\u0085\"");
  CHECK(base::flags::quote_list({"a", "b\n"}) == R"(["a" "b\n"])");
  CHECK(base::flags::quote_list({}) == "[]");
  CHECK(quote("é\xff") == "\"é\\xff\"");
  CHECK(quote("\u00a0\u2028") == R"("\u00a0\u2028")");
  CHECK(quote("\xed\xa0\x80") == R"("\xed\xa0\x80")");  // half of a surrogate pair is no character
}
